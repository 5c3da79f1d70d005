/** Reads the kernel's tables of TCP connections. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

/**
 * True if a connection to this port has outlived its process, and still has data that the peer has not acknowledged.
 * @param root prefix of /proc, for tests
 */
export async function hasUnsentData(port: number, root: string): Promise<boolean> {
  const read = (name: string) => readFile(join(root, 'proc/self/net', name), 'utf8').catch(() => '');
  const lines = `${await read('tcp')}${await read('tcp6')}`.split('\n');
  return lines.some((line) => {
    const [, , remote = '', , queues = '', , , , , inode] = line.trim().split(/\s+/);
    // The FIN counts as one byte.
    return inode === '0' && Number.parseInt(remote.slice(-4), 16) === port && Number.parseInt(queues, 16) > 1;
  });
}
