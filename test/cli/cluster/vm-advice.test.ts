/** What `holdfast cluster create` says on a node that is a VM. */

import t from 'tap';
import { adviceForVm } from '../../../src/cli/cluster/setup.js';

t.test('it names the command that makes the hypervisor a fence device', async (t) => {
  t.match(adviceForVm({}, 'QEMU'), /^this node is a VM \(QEMU\).*have joined, run 'holdfast fence scan --add /);
  t.equal(adviceForVm({}, null), null);
  t.equal(adviceForVm({ isWitness: true }, 'QEMU'), null, 'a witness runs nothing');
});
