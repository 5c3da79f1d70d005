/**
 * Checks what a live migration of a VM would meet. The running VM counts, and not its definition: its node asks libvirt for
 * it, and the other nodes learn of it through state/running.ts.
 */

import { type Problem, problem } from '../../../../core/problem.js';
import { type Finding, preventsStart } from '../../../../ports/finding.js';
import type { CommandRunner } from '../../../os/process.js';
import { runProgram } from '../../../os/programs.js';
import { joinDefinition, unindented, type Vm } from '../definitions/definition.js';
import { type Domain, readDomain } from '../domain.js';
import { decodeState } from '../state/encoding.js';
import { extraDevices, type Running, runningIn, withDevices } from '../state/running.js';
import type { VmHost } from '../vm-host.js';

const relocate = "use 'holdfast relocate', which restarts it";
/** The first libvirt that migrates virtiofs, as it numbers its versions. */
const virtiofsSince = 10_005_000;
/** The first QEMU that reports the flag `ht` of a guest with several cores. */
const htSince = 10_000_000;

/** @param path null if libvirt does not know the VM here */
export async function migrationFindings(host: VmHost, vm: Vm, path: string | null, isOff: boolean): Promise<Finding[]> {
  if (vm.resource.place === 'elsewhere')
    return [...(await refusals(host, vm, vm.domain, null)), ...(await asTarget(host, vm))];
  if (path === null || isOff) return refusals(host, vm, vm.domain, path);
  const live = unindented(await host.libvirt.liveXmlOf(path));
  // The cluster may be about to store an edit.
  const devices = extraDevices(unindented(await host.libvirt.definitionOf(path)), live);
  const found = await refusals(host, vm, readDomain(live), path);
  if (devices === '') return found;
  const definition = joinDefinition({ xml: withDevices(vm.cluster.xml, devices), state: {} });
  const { unsafe } = await host.disks.check(host.libvirt, readDomain(definition), { ...vm.resource, definition });
  const lost = lostDisks(vm, devices).map((each): Finding => ({ ...each, effect: 'advice' }));
  return [...found, ...(unsafe === null ? [] : [refusal(unsafe)]), ...lost];
}

export function refusal(found: Problem): Finding {
  return { ...found, effect: 'cannot-migrate-away' };
}

async function refusals(host: VmHost, vm: Vm, domain: Domain, path: string | null): Promise<Finding[]> {
  // Advice must not fail the check, for instance if the VM has been undefined meanwhile.
  const why = await whyImmovable(host, vm, domain, path).catch(() => null);
  return why === null ? [] : [refusal(problem(`it cannot be live-migrated, because ${why[0]}`, why[1]))];
}

async function whyImmovable(
  { libvirt, definitions, runVirsh }: VmHost,
  vm: Vm,
  { immovable, hasVirtiofs }: Domain,
  path: string | null,
): Promise<readonly [cause: string, remedy: string] | null> {
  if (immovable !== null) return [immovable, relocate];
  if (hasVirtiofs && (await libvirt.version()) < virtiofsSince)
    return ['it shares a directory through virtiofs, which libvirt migrates only from version 10.5', relocate];
  if (path === null) return null;
  if (definitions.tpm.isShared(vm.resource.sid) && !(await handsOverLock(runVirsh)))
    return ['its TPM state is on shared storage, and this swtpm cannot hand over its lock', relocate];
  if (definitions.state.hasAllSnapshots(vm) || (await libvirt.countSnapshots(path)) === 0) return null;
  return ['it has snapshots', 'delete them before maintenance on its node'];
}

async function handsOverLock(run: CommandRunner): Promise<boolean> {
  const call = { file: 'swtpm', args: ['socket', '--print-capabilities'], timeoutMs: 10_000, keepBytes: 65_536 };
  const end = await runProgram(call, run);
  if (end.kind === 'timeout') throw new Error('swtpm does not answer');
  return end.stdout.includes('"cmdarg-migration"');
}

/** Names the disks that only the running VM has. */
function lostDisks({ cluster, domain }: Vm, devices: string): Problem[] {
  const { disks } = readDomain(withDevices(cluster.xml, devices));
  const extra = disks.slice(0, disks.length - domain.disks.length);
  return extra.map(({ file }) =>
    problem(
      `its disk ${file ?? 'on the network'} is attached to the running VM only, so its next start drops it`,
      "attach it with 'virsh attach-disk --config' too, or detach it",
    ),
  );
}

/** Returns what keeps the running VM from migrating to this node, and what it would lack after a start here. */
async function asTarget(host: VmHost, vm: Vm): Promise<Finding[]> {
  if (vm.cluster.state.running === undefined) return [];
  const running = runningIn(await decodeState(vm.cluster.state.running));
  const causes = [...(await missingDevices(host, vm, running)), ...(await lackingHardware(host, vm, running))];
  return [
    ...causes.map(
      (text): Finding => ({ text: `it cannot migrate here live, because ${text}`, effect: 'cannot-migrate-here' }),
    ),
    ...lostDisks(vm, running.devices).map((each): Finding => ({ ...each, effect: 'starts-incomplete' })),
  ];
}

async function missingDevices({ preflight }: VmHost, { cluster, domain }: Vm, { devices }: Running): Promise<string[]> {
  if (devices === '') return [];
  const textsOf = async (each: Domain): Promise<string[]> =>
    (await preflight.findings(each)).filter(preventsStart).map(({ text }) => text);
  const known = await textsOf(domain);
  return (await textsOf(readDomain(withDevices(cluster.xml, devices)))).filter((text) => !known.includes(text));
}

async function lackingHardware(host: VmHost, { domain }: Vm, { cpu, machine, lacksHt }: Running): Promise<string[]> {
  const { hardware } = domain;
  const {
    preflight: { capabilities },
    answers,
    virsh,
  } = host;
  const hasMachine = machine === null || (await capabilities.problemWith({ ...hardware, machine, cpu: null })) === null;
  if (!hasMachine) return [`it still runs with the machine type ${machine}, which QEMU here lacks: ${relocate}`];
  if (lacksHt && (await host.libvirt.version('Version')) >= htSince)
    return [`it has several cores, and the newer QEMU here would add the CPU flag ht: ${relocate}`];
  const key = `${hardware.type} ${hardware.arch} ${cpu}`;
  const lack = cpu === null ? null : await answers.to(key, () => virsh.whyCpuIsLacking(cpu, hardware));
  const remedy = "give it the CPU model that 'holdfast doctor' names, and restart it";
  return lack === null ? [] : [`this node cannot provide the CPU that it runs with (${lack}): ${remedy}`];
}
