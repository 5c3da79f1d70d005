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
  const settings = Object.entries(parameters).map(([name, value]) => `${name}=${value ?? '(secret)'}`);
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
  const has = (name: string): boolean => hasFenceDevice(name, { fenceDevices });
  const [good, bad] = [true, false].map((wanted) =>
    nodes.map(({ name }) => name).filter((name) => has(name) === wanted),
  );
  const parts = [
    ...(good?.length ? [`${paint('good', 'OK')} for ${printable(list(good))}`] : []),
    ...(bad?.length ? [`${paint('notable', 'NONE')} for ${printable(list(bad))}`] : []),
  ];
  return [`fence devices ${parts.join(', ')}`];
}
