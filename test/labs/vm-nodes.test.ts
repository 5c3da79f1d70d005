/** `npm run vm-nodes` is not part of the tests, so this notices when its page or its verdict go wrong. */

import t from 'tap';
import { manualPage } from '../../scripts/labs/hosts/manual.js';
import { lateWriters, noteWrite, type Stretch } from '../../scripts/labs/vm-nodes/faults.js';
import { blocksOf } from '../../scripts/labs/vm-nodes/page.js';

t.test('the lab runs every block of the walk-through', async (t) => {
  t.match(blocksOf().vms, 'holdfast_*_amd64.deb');
  const longer = manualPage('holdfast-vm-nodes.7').replace('## THE DEVICES', '    holdfast arm\n\n$&');
  t.throws(() => blocksOf(longer), /the page has 6/);
});

t.test('one write after the first of the next copy is found', async (t) => {
  const lateIn = (writes: string) => {
    const stretches: Stretch[] = [];
    for (const [atMs, copy] of [...writes].entries()) noteWrite(stretches, copy, atMs);
    return lateWriters(stretches);
  };
  t.strictSame(lateIn('aaabbcc'), []);
  t.strictSame(lateIn('aaaba'), ['a']);
});
