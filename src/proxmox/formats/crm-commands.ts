/** Reads crm_commands, the queue through which `ha-manager`, `qm`, `pct` and the GUI send requests to the HA manager. */

export type CrmCommand = { readonly line: string } & (
  | { readonly type: 'migrate' | 'relocate'; readonly sid: string; readonly node: string }
  | { readonly type: 'stop'; readonly sid: string; readonly timeoutS: number }
  | { readonly type: 'maintenance'; readonly node: string; readonly enabled: boolean }
  | { readonly type: 'disarm'; readonly mode: 'freeze' | 'ignore' }
  | { readonly type: 'arm' }
  | { readonly type: 'unknown' }
);

export function parseCrmCommands(text: string): CrmCommand[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '')
    .map(parseLine);
}

function parseLine(line: string): CrmCommand {
  const [verb, ...words] = line.split(/\s+/);
  const [first = '', second = ''] = words;
  switch (`${verb}/${words.length}`) {
    case 'migrate/2':
    case 'relocate/2':
      return { line, type: verb === 'migrate' ? verb : 'relocate', sid: first, node: second };
    case 'stop/2':
      return /^\d{1,9}$/.test(second)
        ? { line, type: 'stop', sid: first, timeoutS: Number(second) }
        : { line, type: 'unknown' };
    case 'enable-node-maintenance/1':
    case 'disable-node-maintenance/1':
      return { line, type: 'maintenance', node: first, enabled: verb === 'enable-node-maintenance' };
    case 'disarm-ha/1':
      return first === 'freeze' || first === 'ignore'
        ? { line, type: 'disarm', mode: first }
        : { line, type: 'unknown' };
    case 'arm-ha/0':
      return { line, type: 'arm' };
    default:
      return { line, type: 'unknown' };
  }
}

/** Returns resources.cfg with `state stopped` for one resource, as a `stop` requires. All other lines stay as they are. */
export function withStateStopped(text: string, sid: string): string {
  const lines = text.split('\n');
  const heading = lines.findIndex((line) => !/^\s/.test(line) && line.replace(/\s/g, '').toLowerCase() === sid);
  if (heading < 0) return text;
  let end = heading + 1;
  while (/^(\s+\S|#)/.test(lines[end] ?? '')) end++;
  const at = lines.findIndex((line, index) => index > heading && index < end && /^\s+state\s/.test(line));
  lines.splice(at < 0 ? end : at, at < 0 ? 0 : 1, '\tstate stopped');
  return lines.join('\n');
}
