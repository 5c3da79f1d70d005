/** A random administrator against the double. SEED and STEPS choose another or a longer run. */

import t from 'tap';
import { needsRoot } from '../../fixtures/needs-root.js';
import { proxmoxClusterFor } from '../../fixtures/proxmox/proxmox-cluster.js';
import { RandomAdmin } from '../../fixtures/proxmox/random-admin.js';

const [seed, steps] = [Number(process.env.SEED ?? 1), Number(process.env.STEPS ?? 15)];

t.test(`${steps} steps with seed ${seed}`, needsRoot, async (t) => {
  const admin = new RandomAdmin(await proxmoxClusterFor(t), seed);
  await admin.setUp();
  // A step rejects if it breaks a promise.
  for (let step = 1; step <= steps; step++) t.pass(await admin.step());
  t.comment([...admin.tally].map(([name, count]) => `${name} ${count}`).join(', '));
});
