/** Reads the configuration file of a VM or a container of Proxmox VE, as far as high availability depends on it. */

import { linesOf } from './sections.js';

/** A guest of Proxmox VE, such as `vm:100`. Other resources can run beside the guests. */
export function isGuest(sid: string): boolean {
  return /^(vm|ct):[1-9]\d{1,8}$/.test(sid);
}

/** Returns the path of a guest's configuration file below /etc/pve. The guest belongs to the node in that path. */
export function guestFile(sid: string, node: string): string {
  const [type, id] = sid.split(':');
  return `nodes/${node}/${type === 'vm' ? 'qemu-server' : 'lxc'}/${id}.conf`;
}

export interface GuestConfig {
  /** The operation that has locked the guest, such as `backup`; null if it is not locked. */
  readonly lock: string | null;
  readonly bridges: readonly string[];
  /** 0 for a container without a limit. */
  readonly cpus: number;
  readonly memoryMiB: number;
}

const defaultMemoryMiB = 512;

/** The current configuration ends where the first section begins, with pending changes or a snapshot. */
function currentPart(text: string): string {
  const at = text.search(/^\[/m);
  return at < 0 ? text : text.slice(0, at);
}

export function parseGuest(sid: string, text: string): GuestConfig {
  const settings = new Map<string, string>();
  for (const { content } of linesOf(currentPart(text))) {
    const [, key, value = ''] = /^([a-z][\w-]*):\s*(.*)$/.exec(content) ?? [];
    if (key !== undefined) settings.set(key, value);
  }
  const withKeys = (pattern: RegExp) => [...settings].flatMap(([key, value]) => (pattern.test(key) ? [value] : []));
  const number = (key: string): number => Math.max(0, Number(settings.get(key)) || 0);
  const cpus = sid.startsWith('vm:')
    ? number('vcpus') || (number('sockets') || 1) * (number('cores') || 1)
    : number('cpulimit') || number('cores');
  const memory = propertiesOf(settings.get('memory') ?? '');
  return {
    lock: settings.get('lock') || null,
    bridges: [...new Set(withKeys(/^net\d+$/).flatMap((value) => propertiesOf(value).get('bridge') ?? []))],
    cpus,
    memoryMiB: Math.max(0, Math.round(Number(memory.get('') ?? memory.get('current')))) || defaultMemoryMiB,
  };
}

/** Reads `VALUE,KEY=VALUE,...`. The value without a key gets the empty one. */
function propertiesOf(text: string): ReadonlyMap<string, string> {
  return new Map(
    text.split(',').map((part): [string, string] => {
      const [, key = '', value = part] = /^([\w-]+)=(.*)$/.exec(part) ?? [];
      return [key, value];
    }),
  );
}

/** Returns the file without its lock. The locks of snapshots stay. */
export function withoutLock(text: string): string {
  const current = currentPart(text);
  return current.replace(/^lock:.*\n?/m, '') + text.slice(current.length);
}
