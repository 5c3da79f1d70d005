/** Resets are examined with the real journalctl, on journals that a real journald writes in a namespace. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { runProcess } from '../../src/host/os/process.js';
import type { Machine } from '../../src/resets/evidence.js';
import { examineLastReset, ResetFiles } from '../../src/resets/history.js';
import type { BootNotes } from '../../src/resets/notes.js';
import { enter, startHolder, stop } from '../fixtures/host/namespaces.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { selfFenced, wellNotes } from '../fixtures/watchdog/reset-samples.js';

const journald = '/lib/systemd/systemd-journald';
const needsJournald = existsSync(journald) ? needsRoot : { skip: 'this host has no journald' };

const idOf = (digit: string): string => [8, 4, 4, 4, 12].map((length) => digit.repeat(length)).join('-');

/** Three boots: the first is shut down, the second loses power, and the third is the current one. */
const script = `
  set -e
  mount -t tmpfs none /run; mount -t tmpfs none /var/log
  mkdir -p /var/log/journal /run/upper /run/work /run/systemd/journald.conf.d
  mount -t overlay none -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc
  rm -f /etc/machine-id; echo ${'a'.repeat(32)} >/etc/machine-id
  printf '[Journal]\\nStorage=persistent\\nReadKMsg=no\\nAudit=\\n' >/run/systemd/journald.conf.d/test.conf
  touch /run/boot_id; mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
  await() { for i in $(seq 200); do "$@" >/dev/null 2>&1 && return; sleep 0.05; done; return 1; }
  has() { journalctl --boot --quiet | grep "$1"; }
  boot() {
    echo $1 >/run/boot_id
    mkdir -p /run/systemd/journal; touch /run/systemd/journal/flushed
    setpriv --pdeathsig KILL ${journald} >/dev/null 2>&1 &
    await has 'Journal started'
    echo "$2" | systemd-cat -t test
    await has "$2"
    kill -$3 $!; wait $! 2>/dev/null || true
  }
  boot ${idOf('1')} first TERM; boot ${idOf('2')} second KILL; boot ${idOf('3')} third KILL`;

t.test('the journal tells a shutdown from a power loss', needsJournald, async (t) => {
  const holder = await startHolder(script);
  t.teardown(() => stop(holder));
  const [file = '', ...inside] = enter(holder);
  const root = t.testdir();
  const run: Machine['run'] = (request) =>
    runProcess({ ...request, file, args: [...inside, request.file, ...request.args] });
  const whole = (digit: string): string => `0123456789abcdef.${idOf(digit)}`;
  const boot = { bootId: whole('3'), bootedMs: Date.now(), watchdogs: [] };
  const files = new ResetFiles(join(root, 'state'));
  const examine = (notes: BootNotes | null) => examineLastReset(files, [selfFenced], notes, boot, { root, run });
  const stopped = (digit: string): BootNotes => ({ ...wellNotes, bootId: whole(digit), armed: false, ended: 'agent' });

  t.match(await examine(stopped('1')), { cause: 'shutdown', endedBootId: whole('1') });
  const lost = await examine(stopped('2'));
  t.match(lost, { cause: 'unknown', summary: /without a trace/ });
  t.equal(lost?.lastLines.at(-1)?.text, 'test: second');
  t.match(await examine(null), { endedBootId: idOf('2') }, 'without notes, it is the boot before this one');
  t.same((await examine(stopped('4')))?.lastLines, [], 'a boot that the journal does not have');
});
