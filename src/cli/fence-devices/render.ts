/** The fence devices as text. */

import { list } from '../../core/text.js';
import type { FenceDeviceStatus, StatusReport } from '../../status/report.js';
import { type Paint, printable } from '../kit/output.js';

/** True if the device could fence its node now. */
export function isUsable({ state, failures }: FenceDeviceStatus): boolean {
  return state === 'validated' && failures.length === 0;
}

export function renderDevice(
  { id, node, level, agent, parameters, state, problem, failures }: FenceDeviceStatus,
  paint: Paint,
) {
  const settings = Object.entries(parameters).map(
    ([name, value]) => `${name}=${value === null ? '(secret)' : abridged(value)}`,
  );
  const verdicts = {
    validated:
      failures.length === 0 ? paint('good', 'validated') : paint('bad', 'validated, but currently not working'),
    new: `${paint('notable', 'NOT VALIDATED')}, so it is not used: run 'holdfast fence validate ${printable(node)}' on another node`,
    doubted: paint('bad', 'NOT USED'),
  };
  return [
    `${printable(id)} (level ${level}, ${printable([agent, ...settings].join(' '))}): ${verdicts[state]}`,
    ...(problem === null ? [] : [`  ${printable(problem)}`]),
    ...failures.map((failure) => `  ${printable(`${failure.node}: it ${failure.problem}`)}`),
  ];
}

/** Keys and certificates would fill the screen. `--json` has them in full. */
function abridged(value: string): string {
  return /^(ssh-|ecdsa-|-----BEGIN )/.test(value) ? `${value.slice(0, 11)}...` : value;
}

/** True if some device could power the node off now. */
export function hasFenceDevice(name: string, { fenceDevices }: Pick<StatusReport, 'fenceDevices'>): boolean {
  return fenceDevices.some((each) => each.node === name && isUsable(each));
}

/** Returns the status line; none if there are no devices. */
export function fenceLine(
  { fenceDevices, nodes }: Pick<StatusReport, 'fenceDevices' | 'nodes'>,
  paint: Paint,
): string[] {
  if (fenceDevices.length === 0) return [];
  const verdictOn = (name: string): keyof typeof tones => {
    const devices = fenceDevices.filter(({ node }) => node === name);
    if (devices.some(isUsable)) return 'OK';
    if (devices.some(({ state }) => state === 'validated')) return 'FAILING';
    return devices.length === 0 ? 'NONE' : 'NOT VALIDATED';
  };
  const names = nodes.flatMap(({ name, isWitness }) => (isWitness ? [] : name));
  const parts = Object.entries(tones).flatMap(([verdict, tone]) => {
    const those = names.filter((name) => verdictOn(name) === verdict);
    const hint = verdict === 'FAILING' ? " ('holdfast fence check' asks again)" : '';
    return those.length === 0 ? [] : `${paint(tone, verdict)} for ${printable(list(those))}${hint}`;
  });
  return [`fence devices ${parts.join(', ')}`];
}

const tones = { OK: 'good', FAILING: 'bad', 'NOT VALIDATED': 'notable', NONE: 'notable' } as const;
