/** The lines of crm_commands, and the change of resources.cfg that a stop requires. */

import t from 'tap';
import { parseCrmCommands, withStateStopped } from '../../../src/proxmox/formats/crm-commands.js';

t.test('each line is one command, and a malformed one is unknown', async (t) => {
  const malformed = ['stop vm:100', 'stop vm:100 -1', 'migrate vm:100 a b', 'disarm-ha', 'disarm-ha now', 'reboot a'];
  const table = [
    ['migrate vm:100 a', { type: 'migrate', sid: 'vm:100', node: 'a' }],
    ['relocate  ct:200 b', { type: 'relocate', sid: 'ct:200', node: 'b' }],
    ['stop vm:100 0', { type: 'stop', sid: 'vm:100', timeoutS: 0 }],
    ['enable-node-maintenance a', { type: 'maintenance', node: 'a', enabled: true }],
    ['disable-node-maintenance a', { type: 'maintenance', node: 'a', enabled: false }],
    ['disarm-ha ignore', { type: 'disarm', mode: 'ignore' }],
    ['arm-ha', { type: 'arm' }],
    ...malformed.map((line) => [line, { type: 'unknown' }] as const),
  ] as const;
  const expected = table.map(([line, command]) => ({ line, ...command }));
  t.strictSame(parseCrmCommands(table.map(([line]) => `${line}\r\n\n`).join('')), expected);
});

t.test('a stop changes one line of one section', async (t) => {
  const other = 'vm: 1000\n\tstate started\n';
  for (const [before, after] of [
    ['vm: 100\n\tstate started\n\tcomment state x\n', 'vm: 100\n\tstate stopped\n\tcomment state x\n'],
    ['vm: 100\n', 'vm: 100\n\tstate stopped\n'],
    ['VM:100\n# note\n  state enabled\n', 'VM:100\n# note\n\tstate stopped\n'],
    ['ct: 100\n', 'ct: 100\n'],
  ])
    t.equal(withStateStopped(`${other}\n${before}\n${other}`, 'vm:100'), `${other}\n${after}\n${other}`);
});
