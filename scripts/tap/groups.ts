/**
 * Says which test files share a process. In a process of its own, a quick test spends most of its time on loading and
 * compiling the same code as its neighbours.
 */

import { dirname } from 'node:path';

/**
 * The files and folders below test/ that need a process to themselves. They measure it, change its environment or something
 * that they import, or have hooks or settings for the whole file, such as `t.beforeEach` and `t.jobs`.
 */
const ownProcess = [
  'cli/cluster/force-quorum',
  'cli/commands',
  'cli/configuration/apply',
  'cli/doctor/doctor',
  'cli/drbd/commands',
  'cli/fence-devices/commands',
  'cli/fence-devices/vm-nodes',
  'cli/kit/several',
  'cli/nodes/maintenance',
  'cli/nodes/shutdown-risks',
  'cli/proxmox/ha-manager',
  'cli/proxmox/switchover',
  'cli/render',
  'cli/report/report',
  'cli/secrets',
  'cli/watchdog/commands',
  'cli/watchdog/validate-all',
  'daemon/exit-wait',
  'host/corosync/cluster',
  'host/corosync/ring',
  'host/corosync/service',
  'host/drbd/drbd',
  'host/drbd/settings',
  'host/drivers/dbus/bus',
  'host/drivers/libvirt/host-uuids',
  'host/drivers/libvirt/replacement',
  'host/drivers/libvirt/state',
  'host/drivers/libvirt/vm-driver',
  'host/drivers/ocf/driver',
  'host/drivers/systemd/monitor-services',
  'host/drivers/systemd/transient-services',
  'host/fence-devices/host-fence-devices',
  'host/fence-devices/libvirt',
  'host/heartbeat-disk/storage-problems',
  'host/launcher',
  'host/notifier',
  'host/os/admin-group',
  'host/os/files',
  'host/os/local-time',
  'host/os/native-hardening',
  'host/os/native-heap',
  'host/os/programs',
  'host/os/spawn',
  'host/watchdog',
  'labs',
  'man/samples',
  'page/contrast',
  'page/live',
  'resets',
  'sim/membership/next-version',
  'sim/membership/upgrades',
  'sim/scenarios/command',
  'sim/scenarios/files',
  'status/protection',
];

export function needsOwnProcess(file: string): boolean {
  return ownProcess.some((name) => file.startsWith(`dist/test/${name}.`) || file.startsWith(`dist/test/${name}/`));
}

/** The folders whose tests drive real processes. Node runs a file of these directly, unless it shares a process. */
const realTime = /^dist\/test\/(api|daemon|host|labs|proxmox|resets)\//;

/** Tells the suites that mostly wait from those that compute. The slow tests of the CLI and the page start real programs. */
export function mostlyWaits(suite: string): boolean {
  return realTime.test(suite) || /^dist\/test\/(cli|page)\/.*\.slow\./.test(suite);
}

/** The quick tests that compute load much the same code. So they share two processes of about equal cost. */
function quickGroupOf(folder: string): string {
  return /\/(core|sim)\/$/.test(folder) ? 'dist/test/{core,sim}/' : 'dist/test/*/';
}

/** Returns the name of the process in which together.ts loads a compiled file; null if Node runs the file directly. */
export function groupOf(file: string): string | null {
  // One process would wait too long for all the tests of host/.
  const folder = /^dist\/test\/(host\/drivers|[^/]+)\//.exec(file)?.[0];
  if (folder === undefined) return null;
  const isSlow = file.includes('.slow.');
  if (needsOwnProcess(file) || (isSlow && mostlyWaits(file))) return realTime.test(file) ? null : file;
  if (!isSlow) return mostlyWaits(file) ? folder : quickGroupOf(folder);
  // The slow simulations are too many for one process.
  return `${folder === 'dist/test/sim/' ? `${dirname(file)}/` : folder}*.slow.test.js`;
}
