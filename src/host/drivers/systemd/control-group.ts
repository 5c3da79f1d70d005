import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { UsageReader } from '../../../ports/resource-driver.js';

/**
 * Returns a function that reads the usage of all processes in a cgroup (v2). Inactive page cache does not count.
 *
 * It reads synchronously: the kernel generates these files from memory within microseconds, and another thread would
 * only add overhead.
 */
export function controlGroupUsage(directory: string): UsageReader {
  /** Returns nothing if the file is missing: there is no limit or no memory accounting, or the cgroup is gone. */
  const read = (file: string) => {
    try {
      return readFileSync(join(directory, file), 'latin1').trim();
    } catch {
      return '';
    }
  };
  return () => {
    const [, usedUs] = /^usage_usec (\d+)$/m.exec(read('cpu.stat')) ?? [];
    if (usedUs === undefined) return null;
    // Without a limit, the first word is `max`.
    const [quota, period] = read('cpu.max').split(' ').map(Number);
    const memory = read('memory.current');
    const [, cached] = /^inactive_file (\d+)$/m.exec(read('memory.stat')) ?? [];
    return {
      cpuMs: Number(usedUs) / 1_000,
      memoryBytes: memory === '' ? null : Math.max(0, Number(memory) - Number(cached ?? 0)),
      maxCpus: Number(quota) / Number(period) || 0,
      maxMemoryBytes: Number(read('memory.max')) || 0,
    };
  };
}
