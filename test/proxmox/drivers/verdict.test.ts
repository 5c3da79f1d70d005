/** What a QEMU on node1 is. Above all, it is never resumed while another copy may run. */

import t from 'tap';
import type { ServiceRecord } from '../../../src/core/state/cluster-state.js';
import type { ClusterView } from '../../../src/proxmox/cluster-view.js';
import { type Facts, verdictOn } from '../../../src/proxmox/drivers/verdict.js';
import type { Guest } from '../../../src/proxmox/files/snapshot.js';
import { guest, hosts, service, snapshot, stateWith, view, withoutNode2 } from '../../fixtures/proxmox/builders.js';

interface Case extends Partial<Facts> {
  readonly file?: Partial<Guest>;
  readonly log?: Partial<ServiceRecord>;
  readonly seen?: Partial<ClusterView>;
  readonly isSourceGone?: true;
}

/** Returns the action, or else the outcome. */
function verdict(state: string, { file, log, seen, isSourceGone, ...facts }: Case): string {
  const given = verdictOn(state, {
    ...{ sid: 'vm:100', isHere: false, isToResume: false },
    view: view({
      state: stateWith([service(log)]),
      hosts: hosts('managing', isSourceGone ? 'unreachable' : 'managing'),
      ...seen,
    }),
    files: snapshot([guest(file)], isSourceGone ? withoutNode2 : {}),
    ...facts,
  });
  return given.action === 'end' ? 'end' : (given.action ?? given.result.outcome);
}

const incoming = { state: 'migrate', nodeId: 2, targetId: 1, targetBootId: 'b1' } as const;
const copying: Case = { log: incoming, file: { node: 'node2', lock: 'migrate' } };
const arrived: Case = { log: incoming, file: { lock: 'migrate' } };

t.test('the verdict on each state', async (t) => {
  const table: readonly (readonly [string, Case, string])[] = [
    ['absent', {}, 'stopped'],
    ['running', { files: null, view: null }, 'running'],
    ['silent', {}, 'unclear'],
    ['silent', { isHere: true }, 'running'],
    ['finish-migrate', { isHere: true }, 'unclear'],
    ['io-error', {}, 'running'],
    ['io-error', { isHere: true }, 'resume'],
    ['guest-panicked', {}, 'failed'],
    ['orphaned', {}, 'failed'],
    ['suspended', {}, 'running'],
    ['shutdown', {}, 'end'],
    ['shutdown', { file: { lock: 'backup' } }, 'stopped'],
    ['prelaunch', { file: { lock: 'backup' } }, 'stopped'],
    ['prelaunch', { files: null }, 'unclear'],
    ['postmigrate', { file: { node: 'node2' } }, 'end'],
    ['postmigrate', {}, 'failed'],
    ['postmigrate', { files: null, isHere: true }, 'unclear'],
    ['inmigrate', copying, 'unclear'],
    ['inmigrate', { ...copying, seen: { hosts: hosts('managing', 'unreachable') } }, 'unclear'],
    ['inmigrate', { ...copying, isSourceGone: true }, 'end'],
    ['inmigrate', { ...copying, isSourceGone: true, seen: { isCurrent: false } }, 'unclear'],
    ['inmigrate', { log: { nodeId: 2 }, file: { node: 'node2' } }, 'end'],
    ['inmigrate', { ...copying, log: { nodeId: 2 } }, 'unclear'],
    ['paused', { isHere: true, file: { node: 'node2' } }, 'running'],
    ['paused', copying, 'unclear'],
    ['paused', { ...copying, isSourceGone: true }, 'end'],
    ['paused', arrived, 'unclear'],
    ['paused', { ...arrived, isSourceGone: true }, 'unlock-and-resume'],
    ['paused', { ...arrived, log: { ...incoming, bootId: 'earlier' } }, 'unlock-and-resume'],
    ['paused', { file: { lock: 'migrate' } }, 'unlock-and-resume'],
    ['paused', { file: { lock: 'migrate' }, log: { nodeId: 2 } }, 'running'],
    ['paused', {}, 'running'],
    ['paused', { isToResume: true }, 'resume'],
  ];
  for (const [at, [state, given, expected]] of table.entries()) {
    t.equal(verdict(state, given), expected, `row ${at}: ${state}`);
    if (state !== 'paused' || !expected.endsWith('resume')) continue;
    t.notMatch(verdict(state, { ...given, seen: { standing: 'unprotected' } }), /resume/, 'not without a watchdog');
    t.notMatch(verdict(state, { ...given, file: { ...given.file, node: 'node2' } }), /resume/, 'not without its file');
  }
});
