/** Reads request bodies and writes answers. */

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http';
import { decodeText } from '../core/decoding.js';
import { type ErrorCode, HoldfastError } from '../core/errors.js';
import { serverLimits } from './agent-access.js';
import { HttpRefusal } from './http-refusal.js';
import { packageVersion, versionHeader } from './version.js';

/** The longest body of a change, in bytes. A rule for `limits.members` resources fits. */
const maxBodyBytes = 131_072;

/** No valid body has more than 6 levels. Thousands would overflow the stack of any code that copies or prints it. */
const maxDepth = 32;

export const httpStatusOf: Readonly<Record<ErrorCode, number>> = {
  HF_ARGUMENT: 400,
  HF_AGENT: 400,
  HF_FORBIDDEN: 403,
  HF_NOT_FOUND: 404,
  HF_EXISTS: 409,
  HF_CONFLICT: 409,
  HF_PREVIEW_OUTDATED: 409,
  HF_UNPREPARED: 409,
  HF_CONFIG: 500,
  HF_ADDON: 500,
  HF_WATCHDOG: 500,
  HF_STORE: 500,
  HF_TIMING: 500,
  HF_OUTPUT: 500,
  HF_INTERNAL: 500,
  HF_COROSYNC: 503,
  HF_DBUS: 503,
  HF_NO_QUORUM: 503,
  HF_BUSY: 503,
  HF_UNREACHABLE: 503,
  HF_OUTCOME_UNKNOWN: 504,
};

/**
 * Reads the body of a request as JSON. An empty body is an empty object.
 * @throws HF_ARGUMENT with status 413 (too long), 415 (not declared as JSON) or 400 (not JSON)
 */
export async function readJson(request: IncomingMessage, limitBytes: number = maxBodyBytes): Promise<unknown> {
  const bytes = await readBytes(request, limitBytes);
  if (bytes.length === 0) return {};
  const type = request.headers['content-type']?.split(';')[0]?.trim().toLowerCase();
  if (type !== 'application/json') {
    throw new HttpRefusal(415, 'the body must be JSON: send it with the header "content-type: application/json"');
  }
  if (depthOf(bytes) > maxDepth)
    throw new HoldfastError('HF_ARGUMENT', `the request body is nested more than ${maxDepth} levels deep: flatten it`);
  const text = decodeText(bytes);
  if (text === null) throw new HoldfastError('HF_ARGUMENT', 'the request body is not valid JSON: encode it as UTF-8');
  try {
    return JSON.parse(text);
  } catch (error) {
    const cause = error instanceof Error ? error.message : String(error);
    throw new HoldfastError('HF_ARGUMENT', `the request body is not valid JSON: ${cause}`);
  }
}

/** Returns how deeply the lists and objects of a JSON text are nested. */
function depthOf(json: Buffer): number {
  let [depth, deepest, isInString] = [0, 0, false];
  for (let at = 0; at < json.length; at++) {
    const character = String.fromCharCode(json[at] ?? 0);
    if (character === '"') isInString = !isInString;
    else if (isInString) at += Number(character === '\\');
    else if (character === '[' || character === '{') deepest = Math.max(deepest, ++depth);
    else if (character === ']' || character === '}') depth--;
  }
  return deepest;
}

async function readBytes(request: IncomingMessage, limitBytes: number): Promise<Buffer> {
  if (Number(request.headers['content-length'] ?? 0) > limitBytes) throw tooLong(limitBytes);
  const chunks: Buffer[] = [];
  let length = 0;
  // Leaving a `for await` loop would destroy the socket before the refusal is sent.
  await new Promise<void>((resolve, reject) => {
    request.on('data', (chunk: Buffer) => {
      length += chunk.length;
      if (length > limitBytes) reject(tooLong(limitBytes));
      else chunks.push(chunk);
    });
    request.once('end', resolve);
    request.once('close', () => reject(new HoldfastError('HF_ARGUMENT', 'the request body ended early')));
  });
  return Buffer.concat(chunks);
}

/** Closes the connection, so that the rest of the body need not be read. */
function tooLong(limitBytes: number): HttpRefusal {
  const message = `the request body is longer than ${limitBytes} bytes`;
  return new HttpRefusal(413, message, { connection: 'close' });
}

export function jsonBytes(body: unknown): Buffer {
  return Buffer.from(`${JSON.stringify(body)}\n`);
}

/**
 * Sends an answer, as JSON unless `headers` name another type, and disconnects the client if it does not read it in
 * time.
 */
export function send(
  response: ServerResponse,
  status: number,
  body: Buffer,
  headers: Readonly<Record<string, string>> = {},
): void {
  if (response.headersSent || response.destroyed) return;
  const tooSlow = setTimeout(() => response.destroy(), serverLimits.answerMs);
  response.once('close', () => clearTimeout(tooSlow));
  response.writeHead(status, {
    'content-type': 'application/json',
    'content-length': body.length,
    'cache-control': 'no-store',
    ...headers,
  });
  response.end(body);
}

/** Answers with an error. The details of a bug go only to the agent's log. */
export function sendError(response: ServerResponse, error: unknown): void {
  if (error instanceof HttpRefusal) {
    send(response, error.status, jsonBytes(errorBody(error.code, error.message)), error.headers);
  } else if (error instanceof HoldfastError) {
    send(response, httpStatusOf[error.code], jsonBytes(errorBody(error.code, error.message)));
  } else {
    const message = 'the request failed because of a bug in holdfastd: its log has the details';
    send(response, 500, jsonBytes(errorBody('HF_INTERNAL', message)));
  }
}

/** Returns a complete answer as text, for a connection without a valid request. It closes the connection. */
export function rawAnswer(status: number, code: ErrorCode, message: string): string {
  const body = `${JSON.stringify(errorBody(code, message))}\n`;
  return [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Error'}`,
    'content-type: application/json',
    `content-length: ${Buffer.byteLength(body)}`,
    `${versionHeader}: ${packageVersion}`,
    'connection: close',
    '',
    body,
  ].join('\r\n');
}

function errorBody(code: ErrorCode, message: string) {
  return { error: { code, message } };
}
