/** Which changes users may make through Holdfast, and which belong into Proxmox VE's files. */

import t from 'tap';
import { planned } from '../../../src/control/changes/planned-change.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { ResourceSettings } from '../../../src/core/state/settings.js';
import { refusalToArm, refusalWhileManaging, refusalWhileObserving } from '../../../src/proxmox/bridge/ownership.js';
import { add } from '../../fixtures/core/add-resource.js';
import { fenced, guest, service, snapshot, stateWith } from '../../fixtures/proxmox/builders.js';

const set = (changes: Partial<ResourceSettings>, sid = 'vm:100'): Command => ({
  type: 'resource-set',
  sid,
  changes,
  unset: [],
});
const rule = (id: string, other: string): Command => ({
  type: 'rule-set',
  mode: 'add',
  rule: {
    id,
    type: 'resource-affinity',
    resources: ['vm:100', other],
    affinity: 'positive',
    disabled: false,
    comment: '',
  },
});
const state = stateWith([], rule('theirs', 'ct:200'), rule('own', 'ocf:ip'));

t.test('a change is refused if the files would undo it, or if it needs a take-over', async (t) => {
  const table: readonly (readonly [Command, 'never' | 'managing' | 'always'])[] = [
    [add('vm:100'), 'never'],
    [add('ocf:ip'), 'managing'],
    [{ type: 'resource-stop', sid: 'ct:200', timeoutS: null }, 'never'],
    [set({ requested: 'stopped' }), 'never'],
    [set({ requested: 'stopped' }, 'ocf:ip'), 'managing'],
    [set({ maxRestart: 2 }), 'never'],
    [set({ memoryMiB: 2 }), 'never'],
    [set({ priority: 2 }), 'managing'],
    [{ type: 'resource-move', sid: 'vm:100', kind: 'migrate', nodeId: 2 }, 'managing'],
    [{ type: 'group-remove', name: 'g1' }, 'never'],
    [rule('new', 'ct:200'), 'never'],
    [rule('new', 'ocf:ip'), 'managing'],
    [rule('theirs', 'ocf:ip'), 'never'],
    [{ type: 'rule-remove', id: 'theirs' }, 'never'],
    [{ type: 'rule-remove', id: 'own' }, 'managing'],
    [{ type: 'options-set', changes: { scheduler: 'static' } }, 'never'],
    [{ type: 'options-set', changes: { maxBooting: 2 } }, 'always'],
    [fenced(2), 'always'],
  ];
  for (const [command, allowed] of table) {
    const answers = [refusalWhileManaging, refusalWhileObserving].map(
      (refusal) => refusal(planned('', command), state) === null,
    );
    t.strictSame(answers, [allowed !== 'never', allowed === 'always'], JSON.stringify(command).slice(0, 100));
  }
});

t.test("a refusal names Proxmox VE's command, and a retry is not refused", async (t) => {
  const remedy = (command: Command) => refusalWhileManaging(planned('', command), state)?.remedy;
  const settings = { powersOff: false, autoStart: false, deadlineS: null, nodeWaitS: 0 };
  t.match(remedy({ type: 'cluster-shutdown', ...settings }), /shutdown policy to freeze/);
  t.match(remedy({ type: 'resource-remove', sid: 'vm:100', purge: true }), 'ha-manager remove vm:100');
  t.match(remedy(set({ maxRestart: 2 })), 'ha-manager set vm:100 --max_restart');
  // biome-ignore lint/suspicious/noThenProperty: this is the field's name
  const retry = { ...planned('', set({ requested: 'disabled' })), then: set({ requested: 'started' }) };
  t.equal(refusalWhileManaging(retry, state), null);
});

t.test('the cluster is not armed while qm migrates an ignored guest', async (t) => {
  const disarmed = stateWith([service({ state: 'ignored' })], { type: 'disarm', mode: 'ignore' });
  const refusalWith = (lock: string | null) =>
    refusalToArm(planned('', { type: 'arm' }), disarmed, snapshot([guest({ lock })]));
  t.match(refusalWith('migrate')?.text, /vm:100 is locked for a migration/);
  t.equal(refusalWith('backup'), null);
  t.equal(refusalWith(null), null);
});
