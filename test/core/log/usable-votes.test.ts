/** May a node go down while another one is heard only over the heartbeat disk? */

import t from 'tap';
import { mayGoDown } from '../../../src/core/log/usable-votes.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';

t.test('an isolated node keeps the last node alive only if it grants it a lease and stays up', async (t) => {
  const prospect = (absent: readonly number[], granteeIds: readonly number[], downIds: readonly number[]) => {
    const world = new ManagerWorld(3);
    for (const nodeId of absent) world.absent.add(nodeId);
    return mayGoDown({ ...world.input(), isolated: new Map([[3, granteeIds]]) }, downIds);
  };
  t.strictSame(prospect([3], [1, 2], [2]), { isSafe: false, keepsLeases: true });
  t.strictSame(prospect([3], [2], [2]), { isSafe: false, keepsLeases: false });
  t.strictSame(prospect([2, 3], [1], [3]), { isSafe: false, keepsLeases: false });
});
