/**
 * `client.js ADDRESS LOG` inserts numbered rows into the PostgreSQL at ADDRESS, one transaction each, and appends each
 * acknowledged commit to LOG. It reconnects after any failure, never reuses a number, and runs until its standard input
 * ends. The messages are those of "Frontend/Backend Protocol" in PostgreSQL's manual, without authentication.
 */

import { openSync, writeSync } from 'node:fs';
import { connect } from 'node:net';

export interface Commit {
  readonly row: number;
  /** When the acknowledgement arrived, in wall-clock time. */
  readonly atMs: number;
}

const port = 5432;
const protocolVersion = 3 << 16;
/** The type and the length of a message. */
const headBytes = 5;
const pauseMs = 10;
const reconnectMs = 100;
/** An address that has moved, or whose node is off, does not answer at all. */
const silenceMs = 1_000;

const [host = '', logFile = ''] = process.argv.slice(2);
const log = openSync(logFile, 'a');
let row = 0;

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}

function message(type: string, ...parts: readonly Buffer[]): Buffer {
  const body = Buffer.concat(parts);
  return Buffer.concat([Buffer.from(type), int32(4 + body.length), body]);
}

function session(): void {
  const socket = connect({ host, port, noDelay: true, timeout: silenceMs });
  let unread = Buffer.alloc(0);
  let isInserted = false;
  const insert = () => socket.write(message('Q', Buffer.from(`INSERT INTO commits VALUES (${++row})\0`)));
  const receive = (type: string) => {
    if (type === 'E') socket.destroy(); // ErrorResponse
    if (type === 'C') isInserted = true; // CommandComplete
    if (type !== 'Z' || socket.destroyed) return; // ReadyForQuery: the transaction has ended
    if (isInserted) writeSync(log, `${JSON.stringify({ row, atMs: Date.now() } satisfies Commit)}\n`);
    isInserted = false;
    setTimeout(insert, pauseMs);
  };
  socket.on('data', (bytes) => {
    unread = Buffer.concat([unread, bytes]);
    while (unread.length >= headBytes && unread.length > unread.readInt32BE(1)) {
      receive(unread.toString('latin1', 0, 1));
      unread = unread.subarray(1 + unread.readInt32BE(1));
    }
  });
  socket.on('timeout', () => socket.destroy());
  socket.on('error', () => undefined); // 'close' follows
  socket.on('close', () => setTimeout(session, reconnectMs));
  socket.write(message('', int32(protocolVersion), Buffer.from('user\0postgres\0\0')));
}

session();
process.stdin.resume().on('end', () => process.exit());
process.on('SIGINT', () => undefined); // Ctrl-C is for the lab, which then ends this process
