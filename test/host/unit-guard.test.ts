/** The agent's files, and the conditions that the generator makes of them. */

import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { root as checkout } from '../../scripts/labs/command.js';
import { UnitGuard } from '../../src/host/unit-guard.js';
import type { StartRuling } from '../../src/ports/start-guard.js';

function host(t: Test) {
  const root = t.testdir({ etc: { holdfast: {}, corosync: { 'corosync.conf': '' } } });
  const state = { generated: '', reloads: 0, isBroken: false, problems: [] as string[] };
  const reload = async (): Promise<void> => {
    if (state.isBroken) throw new Error('no answer');
    state.reloads++;
    state.generated = mkdtempSync(join(root, 'generator-'));
    const env = { ...process.env, HOLDFAST_GUARD_ROOT: root };
    execFileSync(join(checkout, 'src/package/start-guard-generator'), [state.generated], { env });
  };
  const newGuard = () =>
    new UnitGuard({
      directory: join(root, 'run/holdfast/start-guard/may-start'),
      list: { file: join(root, 'etc/holdfast/guarded-units'), reload },
      onProblem: (text) => state.problems.push(text),
      gatherMs: 0,
    });
  const mayStart = (unit: string): boolean => {
    if (!readdirSync(state.generated).includes(`${unit}.d`)) return true;
    const text = readFileSync(join(state.generated, `${unit}.d/zz-holdfast.conf`), 'utf8');
    const [, prefix = '', choices = ''] = /^ConditionPathExistsGlob=(.*)\{(.*)\}$/m.exec(text) ?? [];
    return choices.split(',').some((each) => existsSync(join(root, prefix + each)));
  };
  return { root, state, reload, newGuard, mayStart };
}

const ruling = (sid: string, verdict: StartRuling['verdict'], unit?: string): StartRuling => ({
  sid,
  verdict,
  definition: '',
  refusal: '',
  ...(unit !== undefined && { unit }),
});

t.test('a unit may start only on its node, and not after a boot', async (t) => {
  const { root, state, newGuard, mayStart } = host(t);
  const [guard, db] = [newGuard(), 'postgresql@15\\x2dmain.service'];
  guard.enforce([ruling('unit:web.service', 'allow'), ruling('unit:db', 'refuse', db), ruling('vm:1', 'refuse')]);
  await guard.stored;
  t.same(['web.service', db, 'other.service'].map(mayStart), [true, false, true]);
  guard.enforce([ruling('unit:web.service', 'refuse'), ruling('unit:db', 'allow', db)]);
  await guard.stored;
  t.same([mayStart('web.service'), mayStart(db), state.reloads], [false, true, 1], 'a move needs no reload');
  newGuard().enforce([ruling('unit:web.service', 'keep'), ruling('unit:db', 'keep', db)]);
  t.same([mayStart('web.service'), mayStart(db)], [false, true], 'the next agent keeps what it cannot judge');
  rmSync(join(root, 'run'), { recursive: true });
  t.notOk(mayStart(db));
});

t.test('the guard ends at once with the resource, and with the membership of the host', async (t) => {
  const { root, state, reload, newGuard, mayStart } = host(t);
  const guard = newGuard();
  guard.enforce([ruling('unit:a.service', 'refuse'), ruling('unit:b.service', 'refuse')]);
  await guard.stored;
  guard.enforce([ruling('unit:b.service', 'refuse')]);
  t.ok(mayStart('a.service'));
  await guard.stored;
  t.same(readdirSync(state.generated), ['b.service.d']);
  rmSync(join(root, 'etc/corosync/corosync.conf'));
  await reload();
  t.ok(mayStart('b.service'));
});

t.test('a project that is no longer managed may start only where it has been running', async (t) => {
  const guard = host(t).newGuard();
  guard.enforce([ruling('compose:here', 'allow'), ruling('compose:there', 'refuse')]);
  guard.enforce([]);
  t.same(
    ['compose:here', 'compose:there'].map((sid) => existsSync(guard.permitOf(sid))),
    [true, false],
  );
});

t.test('the parts of a unit are guarded, also by the next agent, unless they are resources', async (t) => {
  const { newGuard, mayStart } = host(t);
  const rulings = [ruling('unit:all.service', 'refuse'), ruling('unit:own.service', 'allow')];
  const [guard, parts] = [newGuard(), ['part.service', 'own.service']];
  guard.enforce(rulings);
  guard.noteParts('unit:all.service', parts);
  await guard.stored;
  const next = newGuard();
  next.enforce([...rulings, ruling('unit:new.service', 'refuse')]);
  await next.stored;
  t.same(parts.map(mayStart), [false, true]);
});

t.test('a failed reload is reported once, and retried', async (t) => {
  const { state, newGuard, mayStart } = host(t);
  const guard = newGuard();
  for (const isBroken of [true, true, false]) {
    state.isBroken = isBroken;
    guard.enforce([ruling('unit:web.service', 'refuse')]);
    await guard.stored;
  }
  t.match([state.problems, mayStart('web.service')], [{ 0: /may not cover all units.*no answer/, length: 1 }, false]);
});
