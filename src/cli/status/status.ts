/** `holdfast status`: shows the cluster, or only some of its resources. */

import { HoldfastError } from '../../core/errors.js';
import { compareSids, compareText, nearestName } from '../../core/names.js';
import { type ServiceState, serviceStates } from '../../core/state/service-states.js';
import type { ServiceStatus, StatusReport } from '../../status/report.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { ask, printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, output, paintFor } from '../kit/output.js';
import { sidsNamed, withStacks } from '../kit/service-names.js';
import { renderManagerStatus } from '../proxmox/ha-manager.js';
import { renderServices, renderStatus } from './render.js';
import { renderOnTerminal, renderPartOnTerminal } from './terminal.js';

type SortOrder = 'name' | 'node' | 'state';

export interface ServiceFilter {
  /** Names and patterns. Empty for all resources. */
  readonly names: readonly string[];
  readonly nodes?: readonly string[];
  readonly states?: readonly string[];
  readonly sort?: SortOrder;
}

export interface StatusOptions extends CommonOptions {
  readonly verbose: boolean;
  readonly all?: boolean;
  readonly asHaManager: boolean;
}

export async function status(filter: ServiceFilter, options: StatusOptions): Promise<ExitCode> {
  const { socket, json, verbose } = options;
  const all = await ask(socket, '/v1/status');
  const report = { ...all, services: chosen(all, filter) };
  const isPart = filter.names.length > 0 || filter.nodes !== undefined || filter.states !== undefined;
  const paint = paintFor();
  const render = (): readonly string[] => {
    if (options.asHaManager) return renderManagerStatus(report, verbose);
    const { isTTY, rows, columns } = output.stdout;
    if (!isTTY || verbose) return (isPart ? renderServices : renderStatus)(report, paint, verbose);
    // A serial console may not know its size.
    const screen = { rows: rows || 24, columns: columns || 80 };
    if (isPart) return renderPartOnTerminal(report, paint, screen);
    return renderOnTerminal(report, paint, screen, options.all === true || filter.sort !== undefined);
  };
  await printAnswer(report, json, render);
  const isExposed = report.disarm === null && report.nodes.some(({ unprotected }) => unprotected);
  return isExposed ? exitCodes.failed : exitCodes.done;
}

/** @throws HF_NOT_FOUND for a name that matches nothing; HF_ARGUMENT for an unknown state */
function chosen({ services, nodes }: StatusReport, filter: ServiceFilter): readonly ServiceStatus[] {
  const { names, nodes: on, states = serviceStates, sort } = filter;
  const known = services.map(({ sid }) => sid);
  const sids = new Set(names.length === 0 ? known : sidsNamed(withStacks(names, services), known));
  const nodeNames = [...nodes.map(({ name }) => name), ...services.flatMap((service) => service.node ?? [])];
  const noNode = on?.find((name) => !nodeNames.includes(name));
  if (noNode !== undefined) throw unknown('HF_NOT_FOUND', 'node', noNode, nodeNames);
  const strange = states.find((state) => !serviceStates.includes(state as ServiceState));
  if (strange !== undefined) throw unknown('HF_ARGUMENT', 'state', strange, serviceStates);
  const found = services
    .filter(({ sid }) => sids.has(sid))
    .filter((service) => on === undefined || (service.node !== null && on.includes(service.node)))
    .filter(({ state }) => states.includes(state));
  return sort === undefined ? found : [...found].sort((a, b) => compared(a, b, sort));
}

function unknown(
  code: 'HF_NOT_FOUND' | 'HF_ARGUMENT',
  kind: string,
  name: string,
  known: readonly string[],
): HoldfastError {
  const near = nearestName(name, known);
  const hint = near === undefined ? `use one of ${[...new Set(known)].join(', ')}` : `did you mean ${near}?`;
  return new HoldfastError(code, `there is no ${kind} "${name}": ${hint}`);
}

/** Resources without a node come last. */
function compared(a: ServiceStatus, b: ServiceStatus, by: SortOrder): number {
  const byName = compareSids(a.sid, b.sid);
  if (by === 'state')
    return serviceStates.indexOf(a.state as ServiceState) - serviceStates.indexOf(b.state as ServiceState) || byName;
  if (by === 'name' || a.node === b.node) return byName;
  return a.node === null ? 1 : b.node === null ? -1 : compareText(a.node, b.node);
}
