/** Sends one command to a VM's QEMU. Its socket serves one client at a time, so no connection is kept. */

import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import * as z from 'zod';
import { errorCode } from '../../host/os/process.js';
import { jsonIn } from '../formats/manager-status.js';

export type QmpCommand = 'query-status' | 'system_powerdown' | 'cont' | 'migrate_cancel';

/** `closed`: nothing listens on the socket. `silent`: something may, but it has not carried out the command. */
export type QmpAnswer = { readonly status: string | null } | 'closed' | 'silent';

const answerMs = 3_000;
const reply = z.object({
  return: z.object({ status: z.string().optional() }).optional(),
  error: z.unknown().optional(),
  QMP: z.unknown().optional(),
});

export function sendQmp(path: string, command: QmpCommand): Promise<QmpAnswer> {
  return new Promise((resolve) => {
    const socket = connect(path);
    const end = (answer: QmpAnswer): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(answer);
    };
    const timer = setTimeout(() => end('silent'), answerMs);
    const unsent = ['qmp_capabilities', command];
    let isGreeted = false;
    socket.on('error', (error) => end(['ENOENT', 'ECONNREFUSED'].includes(errorCode(error)) ? 'closed' : 'silent'));
    socket.on('close', () => end('silent'));
    const lines = createInterface({ input: socket });
    lines.on('error', () => undefined);
    lines.on('line', (line) => {
      const message = reply.safeParse(jsonIn(line)).data;
      // Events may come at any time, and so may the answer to an earlier client that has given up.
      if (isGreeted ? message?.return === undefined && message?.error === undefined : message?.QMP === undefined)
        return;
      isGreeted = true;
      const next = unsent.shift();
      if (message?.error !== undefined) end('silent');
      else if (next === undefined) end({ status: message?.return?.status ?? null });
      else socket.write(`${JSON.stringify({ execute: next })}\n`);
    });
  });
}
