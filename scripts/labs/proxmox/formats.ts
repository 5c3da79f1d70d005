/** The file formats of /etc/pve that the double needs. It shares no parser with the product, which it has to check. */

export type Properties = Record<string, string>;

/** Parses a file such as storage.cfg. The keys are headers without their space, such as `vm:100`. */
export function parseSections(text: string | null): Map<string, Properties> {
  const sections = new Map<string, Properties>();
  let current: Properties = {};
  for (const line of (text ?? '').split('\n')) {
    const [, type, name] = /^([\w-]+):\s*(\S+)/.exec(line) ?? [];
    const [, key, value] = /^\s+(\S+)\s*(.*)/.exec(line) ?? [];
    if (key !== undefined) current[key] = value ?? '';
    if (type === undefined) continue;
    current = {};
    sections.set(`${type}:${name}`, current);
  }
  return sections;
}

export function formatSections(sections: ReadonlyMap<string, Properties>): string {
  const lines = (properties: Properties) => Object.entries(properties).map(([key, value]) => `\t${key} ${value}\n`);
  return [...sections].map(([id, properties]) => `${id.replace(':', ': ')}\n${lines(properties).join('')}\n`).join('');
}

/** Pending changes and snapshots follow in sections with brackets. */
const currentPart = (config: string) => config.split(/^\[/m)[0] ?? '';

export function lockIn(config: string): string | null {
  return /^lock: *(\S+)/m.exec(currentPart(config))?.[1] ?? null;
}

export function withLock(config: string, lock: string | null): string {
  const current = currentPart(config);
  const line = lock === null ? '' : `lock: ${lock}\n`;
  return line + current.replace(/^lock:.*\n?/m, '') + config.slice(current.length);
}

/** What a guest's file refers to: a volume, or the path of a device or a bind mount. */
export interface Reference {
  readonly id: string;
  readonly isMedium: boolean;
  readonly isMarkedShared: boolean;
  readonly isReplicated: boolean;
}

export function referencesIn(config: string): Reference[] {
  const drives = /^(?:(?:scsi|virtio|sata|ide|efidisk|tpmstate|mp)\d+|rootfs): *([\w.-]+:[^,\s]+|\/[^,\s]+)(.*)/gm;
  return [...currentPart(config).matchAll(drives)].flatMap(([, id = '', options = '']) => {
    const has = (option: string) => new RegExp(`,${option}(,|$)`).test(options);
    const flags = {
      isMedium: has('media=cdrom'),
      isMarkedShared: has('shared=(1|on|yes|true)'),
      isReplicated: !has('replicate=(0|off|no|false)'),
    };
    return id.includes('cloudinit') ? [] : { id, ...flags };
  });
}

export function volumesIn(config: string): string[] {
  return referencesIn(config).flatMap(({ id }) => (id.startsWith('/') ? [] : id));
}
