/** Shrunk schedules that once broke a rule of the random runs. */

import { readFileSync } from 'node:fs';
import t from 'tap';
import { packageFile } from '../../../src/host/package-files.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';

const schedules = {
  'banned-set': 'colocated resources may run apart if a strict rule bans one of them from every node',
  'slow-watchdog-leader': 'a leader with a slow watchdog still powers off a lost node',
  'slow-member-disk': 'with a quorum device, a commit may wait for a disk that is slow but works',
  'booting-rival': 'a node keeps a short lease when a booting node with a bad link takes its place in the ring',
  'view-waits-for-device': 'a node outside the view keeps its lease while the next view waits for the quorum device',
  'unstoppable-refuge': 'a VM without storage is evacuated to a node that cannot stop another one',
  'unstoppable-last-refuge': 'a VM without storage is evacuated to a node whose reset would strand another one',
  'deaf-refuge': 'no VM is evacuated to a node that has never heard a beacon while another node hears them',
  'resumed-disk-grants': 'the bound begins again when grants resume on the heartbeat disk after a long break',
  'killed-dependant-restart': 'a killed dependant is recognised after an agent restart',
  'rename-before-upgrade': 'a renamed resource waits for the old one, although the log is too old to link them',
  'unfit-repaired': 'a resource that has failed on all nodes ends its back-off, although they were repaired',
  'rename-during-upgrade': 'a renamed resource waits for the old one when the cluster version is raised meanwhile',
  'void-stop': 'a stop that waits for a stuck dependant is withdrawn when it is no longer needed',
  'kill-past-stuck-dependant': 'an evacuation by kill does not wait for a dependant that cannot be stopped',
  'dependant-just-managed': 'a stop waits for a dependant that was ignored until a moment ago',
  'killed-requirement': 'a dependant may wait for the last writes of its killed requirement',
  'killed-requirement-again': 'a VM may wait for the last writes of its killed requirement',
};

for (const [name, title] of Object.entries(schedules)) {
  t.test(title, async (t) => {
    const plan = JSON.parse(readFileSync(packageFile(`test/fixtures/sim/${name}.json`), 'utf8'));
    t.equal((await runPlan(plan)).violation, null);
  });
}
