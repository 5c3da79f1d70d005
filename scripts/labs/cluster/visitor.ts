/**
 * `visitor.js URL LOG [MS]` asks for a web page every 100 or MS milliseconds, each time over a new connection as a new
 * visitor would, and appends the outcome of each request to LOG (`Visit` in records.ts). It runs in the client's network
 * until its standard input ends.
 */

import { openSync, writeSync } from 'node:fs';
import { request } from 'node:http';
import { loadNative } from '../../../src/host/os/native.js';

const maxNameCharacters = 64;
const [url = '', logFile = '', every = '100'] = process.argv.slice(2);
const everyMs = Number(every);
const timeoutMs = 5 * everyMs;
const log = openSync(logFile, 'a');
const { boottimeMs } = loadNative();

function ask(): void {
  const sentMs = boottimeMs();
  let open = true;
  const end = (outcome: { readonly node: string } | { readonly error: string }) => {
    if (!open) return;
    open = false;
    clearTimeout(timer);
    writeSync(log, `${JSON.stringify({ sentMs, doneMs: boottimeMs(), ...outcome })}\n`);
    asking.destroy();
  };
  const fail = (error: NodeJS.ErrnoException) => end({ error: error.code ?? error.message });
  const timer = setTimeout(() => end({ error: 'no answer' }), timeoutMs);
  const asking = request(url, { agent: false }, (response) => {
    let text = '';
    response.setEncoding('utf8');
    response.on('data', (part: string) => {
      text = (text + part).slice(0, maxNameCharacters);
    });
    response.on('end', () =>
      end(response.statusCode === 200 ? { node: text.trim() } : { error: `${response.statusCode}` }),
    );
    response.on('error', fail);
  });
  asking.on('error', fail);
  asking.end();
}

const timer = setInterval(ask, everyMs);
process.stdin.resume().on('end', () => clearInterval(timer)); // the last requests still finish
process.on('SIGINT', () => undefined); // Ctrl-C is for the lab, which then ends this process
