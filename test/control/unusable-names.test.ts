/** An error about an unusual name says which characters are allowed, and how to go on. */

import t from 'tap';
import { checkClusterName, checkNodeName } from '../../src/cli/cluster/new-names.js';
import { parseNode } from '../../src/cli/cluster/setup.js';
import { checkTyped } from '../../src/cli/proxmox/ha-manager.js';
import { remedyForNewName } from '../../src/control/unusable-names.js';
import { isIdentifier, sidPattern } from '../../src/core/names.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import fc from '../fixtures/seeded-fast-check.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

t.test('each kind of name has its remedy', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const cases = [
    [['add', 'vm:Büro (alt)'], `"virsh domrename 'Büro (alt)' Buro-alt"`],
    [['add', 'vm:-old'], '"virsh domrename -- -old old"'],
    [['add', 'VM:web'], ': write vm:web'],
    [['add', 'Windows Server'], ': begin with the type'],
    [['add', 'ocf:my ip', '--agent', 'Dummy'], ': use a name such as ocf:my-ip'],
    [['add', 'unit:pg@15.service'], ': add it as unit:pg-15.service with the parameter unit=pg@15.service'],
    [['add', 'vm:a', '--group', 'a b'], ": 'holdfast groupconfig' lists all groups"],
    [['add', 'vm:a', '--node', 'a b'], ": 'holdfast status' lists all nodes"],
    [['groupadd', '1st floor', '--nodes', 'node1'], ': use a name such as group-1st-floor'],
    [
      ['groupadd', 'constructor', '--nodes', 'node1'],
      ': this name is reserved, so use a name such as group-constructor',
    ],
    [['rules', 'add', 'node-affinity', 'a/b', '--resources', 'vm:a', '--nodes', 'node1'], ': use a name such as a-b'],
    [['rules', 'remove', 'a b'], ": 'holdfast rules list' lists all rules"],
  ] as const;
  for (const [command, remedy] of cases) {
    const answer = await cluster.holdfast(...command);
    t.match(answer, { exitCode: 2, stderr: remedy }, command.join(' '));
    t.match(answer.stderr, /letters, digits|printable characters/);
  }
});

t.test('so have the names of new nodes and clusters, and those that ha-manager takes', async (t) => {
  const cases = [
    [() => parseNode('büro 1=192.0.2.1', false), /letters, digits.*: use a name such as buro-1$/],
    [() => checkNodeName('node1.'), /begin and end with a letter or digit: use a name such as node1$/],
    [() => checkClusterName('my cluster'), /up to 64 letters, digits.*: use a name such as my-cluster$/],
    [() => checkClusterName('***'), /: use a name such as cluster1$/],
    [() => checkTyped('web'), /letters, digits.*: 'holdfast config' lists all resources$/],
  ] as const;
  for (const [check, message] of cases) t.throws(check, { code: 'HF_ARGUMENT', message });
});

t.test('a suggested name is accepted', async (t) => {
  const lastWord = (text: string): string => text.split(' ').at(-1) ?? '';
  fc.assert(
    fc.property(
      fc.oneof(fc.string({ minLength: 1, size: 'large' }), fc.string({ minLength: 1, unit: 'grapheme' })),
      (name) => {
        const sid = lastWord(remedyForNewName('resource', `vm:${name}`));
        return sidPattern.test(sid) && isIdentifier(lastWord(remedyForNewName('group', name)));
      },
    ),
  );
  t.pass();
});
