/** Asks `holdfast check` and the dry run before a move, and compares their answers with what real libvirt then does. */

import type { CheckReport } from '../../../../src/control/resource-check.js';
import type { Preview } from '../../../../src/core/explain/preview.js';
import { type Vm, watch } from './checker.js';
import { filesOf, type Hosts, type RealHosts } from './hosts.js';

export interface Move {
  readonly node: number;
  readonly path: string;
  readonly body: object;
  /** The VMs that it concerns. */
  readonly vms: readonly Vm[];
  /** It asks for live migrations, so any other announcement means that one would fail. */
  readonly isLive: boolean;
}

interface Forecast {
  readonly vm: Vm;
  readonly from: number;
  /** The disks and media that it ran with. */
  readonly files: readonly string[];
  readonly check: CheckReport;
}

/** The other nodes need a moment to learn of a change, and to check the VM again. */
const freshMs = 4_000;
const moveMs = 90_000;
/** Time for the first attempts of a maintenance, which repeats a failing migration for twenty minutes. */
const attemptsMs = 10_000;

/** Returns what to call once the move was requested. That throws if libvirt does not do what was announced. */
export async function announce(hosts: Hosts, real: RealHosts, move: Move) {
  await hosts.sleep(freshMs);
  const forecasts: Forecast[] = [];
  for (const vm of move.vms) {
    const live = liveXml(hosts, vm, vm.owner);
    if (live !== undefined)
      forecasts.push({ vm, from: vm.owner, files: filesOf(live), check: await real.check(move.node, vm.sid) });
  }
  const preview = await real.preview(move.node, move.path, move.body);
  const said = `the dry run said ${JSON.stringify(preview && { ...preview, before: undefined, after: undefined })}`;
  return async (isAccepted: boolean): Promise<void> => {
    if (isAccepted !== (preview?.refused === null)) throw new Error(`accepted: ${isAccepted}, but ${said}`);
    if (preview === null || !isAccepted) return real.count('announced refusal');
    for (const forecast of forecasts) {
      const problem = await disagreement(hosts, real, move, preview, forecast);
      if (problem !== null)
        throw new Error(`${forecast.vm.sid} ${problem}; ${said}; check said ${JSON.stringify(forecast.check)}`);
    }
  };
}

async function disagreement(hosts: Hosts, real: RealHosts, move: Move, preview: Preview, forecast: Forecast) {
  const { vm, from, files, check } = forecast;
  const announced = preview.moves.findLast(({ sid }) => sid === vm.sid);
  const isStaying = preview.staying.some(({ sid }) => sid === vm.sid);
  const fails = move.isLive && announced?.how !== 'migrate';
  // A maintenance waits for its backup.
  if (fails && isStaying && announced === undefined) return null;
  const to = await nodeAfter(hosts, move, forecast, fails);
  const isLive = to !== from && (await hosts.virsh(to, 'domstate', vm.accepted.uuid, '--reason'))?.includes('migrated');
  const findings = check.nodes.filter(({ node }) => fails || node === `node${to}` || node === `node${from}`);
  const checked = [...check.warnings, ...findings.flatMap((each) => each.findings)];
  if (fails) {
    real.count('announced failure');
    if (isLive) return `has migrated live to node${to}`;
    if (to !== from && !preview.interrupted?.includes(vm.sid)) return `was restarted on node${to} without notice`;
    return checked.some((text) => /migrat|is missing/.test(text))
      ? null
      : 'cannot migrate, and check names no obstacle';
  }
  real.count(move.isLive ? 'announced live migration' : 'announced relocation');
  if (to === from) return `is still on node${from}`;
  if (move.isLive && !isLive) return `was restarted on node${to}`;
  if (check.nodes.find(({ node }) => node === `node${to}`)?.canRun !== true) return `runs on node${to}`;
  const obstacle = new RegExp(`cannot (migrate here|be live-migrated(?! from node\\d to node[^${to}]))`);
  if (isLive && checked.some((text) => obstacle.test(text))) return `has migrated live to node${to}`;
  const kept = filesOf(liveXml(hosts, vm, to) ?? '<domain/>');
  const expected = new Set([...files, ...(isLive ? [] : [vm.accepted.medium ?? []].flat())]);
  for (const file of [...expected].filter((each) => !kept.includes(each))) {
    real.count('announced loss');
    const isNamed = (texts: readonly string[]): boolean => texts.some((text) => text.includes(file));
    if (!isNamed(preview.warnings) || !isNamed(checked)) return `has lost ${file} on its way to node${to}`;
  }
  return null;
}

/** Returns the node that runs the VM when its move is over. */
async function nodeAfter(hosts: Hosts, move: Move, { vm, from }: Forecast, fails: boolean): Promise<number> {
  const runner = (): number => hosts.nodes.find((node) => liveXml(hosts, vm, node) !== undefined) ?? from;
  const isRequested = move.path.includes(vm.sid);
  await watch(hosts, [vm], fails && !isRequested ? attemptsMs : moveMs, async () => {
    const service = (await hosts.status(move.node))?.services.find(({ sid }) => sid === vm.sid);
    const isAtRest = service?.state === 'started' && service.running && service.order === null;
    return isAtRest && service.node === `node${runner()}` && (isRequested || runner() !== from);
  });
  return runner();
}

function liveXml(hosts: Hosts, { accepted }: Vm, node: number): string | undefined {
  return hosts.view(node).running.find((xml) => xml.includes(`<uuid>${accepted.uuid}</uuid>`));
}
