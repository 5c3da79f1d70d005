/**
 * The scenarios of `npm run guests`. Those with the same timings run in this order on one cluster, and each leaves all nodes on
 * and whole.
 */

import { ResourceRecord } from '../cluster/records.js';
import { until } from '../command.js';
import type { Debian } from '../images.js';
import { expectNoDoubleRuns } from '../runner/double-runs.js';
import type { Step } from '../steps.js';
import { administration, administrationPackages } from './administration.js';
import { backupPackages, backups } from './backups.js';
import { cephClientPackages } from './ceph/ceph.js';
import { cephChecks } from './ceph/checks.js';
import { cephFaults } from './ceph/scenario.js';
import { cockpit } from './cockpit/scenario.js';
import { cockpitPackages } from './cockpit/session.js';
import { compose } from './containers/compose.js';
import { containerPackages } from './containers/engines.js';
import { otherStarts } from './containers/other-starts.js';
import { containers } from './containers/recipes.js';
import { degradedNodes, falseAlarms } from './degraded-nodes.js';
import { fault, faults, obstacles } from './faults.js';
import { guestAgent } from './guest-agent.js';
import { hungRestart } from './hung-restart.js';
import type { GuestLab } from './lab.js';
import { many } from './many.js';
import { migrationNetwork } from './migration-network.js';
import { migrationTrust, sshPackages } from './migration-trust.js';
import { night, nightPackages } from './night.js';
import { noReset } from './no-reset.js';
import { operations, shutdown } from './operations.js';
import { randomAdmin } from './random-admin/scenario.js';
import { removedPrograms } from './removed-programs.js';
import { restore } from './restore.js';
import { servicePackagesOf, services } from './services/scenario.js';
import { stack, stackRestarts } from './stack/scenario.js';
import { startGuard } from './start-guard.js';
import { tpm } from './tpm.js';
import { uefi } from './uefi.js';
import { unitParts } from './unit-parts.js';

/** The options of the command line that are for scenarios. */
export interface ScenarioOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly steps: number;
  readonly faults: readonly string[];
  readonly rows: readonly string[];
}

interface Scenario {
  readonly name: string;
  /** It gets a lab with short timings, see `LabOptions`. */
  readonly isQuick?: true;
  /** It gets a lab with this Debian, whatever the others have. */
  readonly debian?: Debian;
  /** Debian packages that the nodes need for it. */
  readonly packages?: readonly string[];
  readonly run: (lab: GuestLab, step: Step, options: ScenarioOptions) => Promise<void>;
}

export const scenarios: readonly Scenario[] = [
  { name: 'failover', run: failover },
  { name: 'vm', run: vm },
  { name: 'uefi', run: uefi },
  { name: 'operations', run: operations },
  { name: 'migration-network', run: migrationNetwork },
  { name: 'shutdown', run: shutdown },
  ...Object.entries(faults).map(([name, what]) => ({
    name,
    run: (lab: GuestLab, step: Step) => fault(lab, step, what),
  })),
  { name: 'obstacles', run: obstacles },
  { name: 'degraded-nodes', run: degradedNodes },
  { name: 'false-alarms', run: (lab, step, { minutes }) => falseAlarms(lab, step, minutes) },
  { name: 'hung-restart', run: hungRestart },
  { name: 'night', packages: nightPackages, run: night },
  { name: 'no-reset', run: noReset },
  { name: 'removed-programs', run: removedPrograms },
  { name: 'unit-parts', run: unitParts },
  { name: 'many', run: many },
  { name: 'stack', run: stack },
  { name: 'stack-restarts', run: stackRestarts },
  { name: 'ceph', packages: cephClientPackages, run: (lab, step, options) => cephFaults(lab, step, options.faults) },
  { name: 'ceph-checks', packages: cephClientPackages, run: cephChecks },
  { name: 'restore', run: restore },
  { name: 'cockpit', packages: cockpitPackages, run: cockpit },
  { name: 'guest-agent', packages: ['qemu-guest-agent'], run: guestAgent },
  { name: 'administration', packages: administrationPackages, run: administration },
  // Debian 12 has no Quadlet.
  { name: 'containers', debian: 13, packages: containerPackages, run: containers },
  { name: 'compose', debian: 13, packages: containerPackages, run: compose },
  { name: 'other-starts', debian: 13, isQuick: true, packages: containerPackages, run: otherStarts },
  {
    name: 'services',
    debian: 13,
    isQuick: true,
    packages: servicePackagesOf(13),
    run: (lab, step, { rows }) => services(lab, step, rows),
  },
  {
    name: 'services-12',
    debian: 12,
    isQuick: true,
    packages: servicePackagesOf(12),
    run: (lab, step, { rows }) => services(lab, step, rows),
  },
  { name: 'tpm', isQuick: true, packages: ['swtpm', 'swtpm-tools'], run: tpm },
  { name: 'start-guard', isQuick: true, run: startGuard },
  { name: 'backups', isQuick: true, packages: backupPackages, run: backups },
  { name: 'random-admin', isQuick: true, packages: sshPackages, run: randomAdmin },
  // It removes a node, so it comes last.
  { name: 'migration-trust', isQuick: true, packages: sshPackages, run: migrationTrust },
];

/** A busy host may need this long for what usually takes some seconds. */
const patienceMs = 60_000;
/** The others may take over only after the fence bound, which is 60 s by default. */
const takeoverMs = 60_000 + patienceMs;

// --- what Holdfast manages

interface Resource {
  readonly sid: string;
  /** More arguments of `holdfast add`. */
  readonly options: readonly string[];
  /** A command that succeeds on a node that runs it. It does not ask Holdfast. */
  readonly proof: readonly string[];
}

/** One of each type. The first two hold a lock that all nodes see, and record when they run. */
const resources: readonly Resource[] = [
  {
    sid: 'ocf:db',
    options: ['--agent', 'ocf:holdfast:exclusive', 'record=/shared'],
    proof: ['pgrep', '--full', 'exclusive hold /shared db'],
  },
  { sid: 'unit:web.service', options: [], proof: ['systemctl', 'is-active', 'web.service'] },
  {
    sid: 'ct:small',
    options: ['--unshared-disks', 'replicated'],
    proof: ['systemctl', 'is-active', 'systemd-nspawn@small.service'],
  },
  // Only the first node has its definition.
  { sid: 'vm:tiny', options: [], proof: ['sh', '-c', 'virsh domstate tiny | grep -q running'] },
];

const webService = `[Service]
ExecStart=/usr/lib/ocf/resource.d/holdfast/exclusive hold /shared web /run/web.pid
`;

/** Returns the nodes that run a resource. */
async function nodesOf(lab: GuestLab, { proof }: Resource): Promise<number[]> {
  const isThere = async (node: number) => {
    try {
      await lab.run(node, ...proof);
      return [node];
    } catch {
      return []; // it does not run there, or the node is off
    }
  };
  return (await Promise.all(lab.machines.map(isThere))).flat();
}

async function failover(lab: GuestLab, step: Step): Promise<void> {
  const records = ['db', 'web'].map((name) => new ResourceRecord(lab.shared(`${name}.log`)));
  const victim = 2;
  await lab.addUnit('web.service', webService);
  await lab.addContainer('small');
  await lab.addVm('tiny');
  for (const node of lab.machines.slice(1)) await lab.run(node, 'virsh', 'undefine', 'tiny');
  for (const resource of resources) {
    await step(`${resource.sid} is added, and starts`, async () => {
      await lab.run(1, 'holdfast', 'add', resource.sid, ...resource.options);
      await until('it to start', async () => (await nodesOf(lab, resource)).length === 1, patienceMs);
    });
  }
  await step(`all of them move to node${victim}`, async () => {
    for (const resource of resources) {
      if ((await nodesOf(lab, resource))[0] === victim) continue;
      await lab.run(1, 'holdfast', 'migrate', resource.sid, `node${victim}`);
      await until(`${resource.sid} to move`, async () => (await nodesOf(lab, resource))[0] === victim, patienceMs);
    }
  });
  await step(`node${victim} is powered off, and they start on other nodes`, async () => {
    await lab.powerOff(victim);
    for (const resource of resources) {
      await until(`${resource.sid} to start`, async () => (await nodesOf(lab, resource)).length === 1, takeoverMs);
    }
  });
  await step(`node${victim} boots and is a member again`, async () => {
    await lab.boot(victim);
    await lab.untilWhole(patienceMs);
  });
  for (const resource of resources) {
    await step(`${resource.sid} is removed, and stops`, async () => {
      await lab.run(1, 'holdfast', 'remove', resource.sid);
      await until('it to stop', async () => (await nodesOf(lab, resource)).length === 0, patienceMs);
    });
  }
  expectNoDoubleRuns(records.map((record) => ['a resource', record]));
}

// --- libvirt itself

async function vm(lab: GuestLab, step: Step): Promise<void> {
  const stateOn = async (node: number) => (await lab.run(node, 'virsh', 'domstate', 'small', '--reason')).trim();
  await lab.addVm('small');
  await step('a VM of libvirt boots', async () => {
    await lab.run(1, 'virsh', 'start', 'small');
    await until('its system to run', () => lab.serialOutput(1, 'small').includes('LAB up'), patienceMs);
  });
  await step('it moves to another node while it runs', async () => {
    await lab.run(1, 'virsh', 'migrate', '--live', '--p2p', '--persistent', 'small', 'qemu+tcp://node2/system');
    const states = [await stateOn(1), await stateOn(2)].join(', ');
    if (states !== 'shut off (migrated), running (migrated)') throw new Error(`it is ${states}`);
  });
  await step('it shuts down when its ACPI button is pressed', async () => {
    await lab.run(2, 'virsh', 'shutdown', 'small', '--mode', 'acpi');
    await until('it to be off', async () => (await stateOn(2)) === 'shut off (shutdown)', patienceMs);
  });
}
