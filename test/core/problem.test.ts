import t from 'tap';
import { prefixed, problem, withoutRemedy } from '../../src/core/problem.js';

t.test('cause and remedy stay apart, whatever colons they contain', async (t) => {
  const found = prefixed(
    'vm:db on node1: ',
    problem('virsh said: no such domain', "run 'holdfast check vm:db': it says why"),
  );
  t.equal(found.text, "vm:db on node1: virsh said: no such domain: run 'holdfast check vm:db': it says why");
  t.equal(withoutRemedy(found), 'vm:db on node1: virsh said: no such domain');
  t.equal(found.remedy, "run 'holdfast check vm:db': it says why");
});

t.test('what follows a colon is not mistaken for a remedy', async (t) => {
  const found = prefixed('node1: ', problem('cannot read /srv: EIO'));
  t.strictSame([found, withoutRemedy(found)], [{ text: 'node1: cannot read /srv: EIO' }, found.text]);
});
