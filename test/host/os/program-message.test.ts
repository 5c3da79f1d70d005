import t from 'tap';
import { agentMessage } from '../../../src/host/os/program-message.js';

t.test('an agent’s message is its exit reason, else its last error, warning or line', async (t) => {
  const log = 'Nov 22 16:51:17 INFO: hello\nNov 22 16:51:18 ERROR: no such device\nNov  2 16:51:19 INFO: bye\n';
  t.equal(agentMessage(log, 'out'), 'no such device');
  t.equal(agentMessage(`ocf-exit-reason:first\nocf-exit-reason:because\n${log}`, ''), 'because');
  t.equal(agentMessage('a\nWARNING: careful\nb\n', ''), 'careful');
  t.equal(agentMessage('a\nb\n\n', 'out'), 'b');
  t.equal(agentMessage(' \n', 'x\nout\n'), 'out');
  t.equal(agentMessage('2026-06-17 15:37:19,655 ERROR: Connection timed out\n\n\n', ''), 'Connection timed out');
  t.equal(agentMessage('ocf-exit-reason:\n', ''), '');
  t.equal(agentMessage('', ''), '');
  t.equal(agentMessage('ERROR: \u001b[2Jgotcha\u202e', ''), '[2Jgotcha');
  t.equal(agentMessage('x'.repeat(1000), '').length, 300);
});

t.test('a message has no part of a value that may be a password, but keeps its plain words', async (t) => {
  const parameters = {
    options: 'rw,username=backup,password=hunter2,vers=3.0',
    script: "curl --silent -H 'Authorization: Bearer t0ken12345' https://example.org/k3y || /usr/bin/logger failed",
  };
  const cases = [
    ["bad option 'password=hunter2'", "bad option '(options)'"],
    ['backup may not log in', '(options) may not log in'],
    ['curl failed with t0ken12345 at https://example.org/k3y', 'curl failed with (script) at (script)'],
    ['/usr/bin/logger: not found, Authorization failed', '/usr/bin/logger: not found, Authorization failed'],
  ] as const;
  for (const [said, shown] of cases) t.equal(agentMessage(said, '', parameters), shown);
});
