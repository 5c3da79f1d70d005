import t from 'tap';
import { problemOf } from '../../../src/host/fence-devices/problems.js';

const ended = { kind: 'exit', status: 1, stdout: '', truncated: false } as const;
const hung = { kind: 'timeout', survivors: [], stdout: '', truncated: false } as const;
const parameters = { ip: '192.0.2.33', username: 'holdfast', password: 'secret' };

t.test("an agent's output becomes a clause about the device, with its remedy", async (t) => {
  const session = 'Error: Unable to establish IPMI v2 / RMCP+ session';
  const rows = [
    [`> RAKP 2 HMAC is invalid\n${session}`, 'rejects the password: correct it'],
    [`RAKP 2 message indicates an error : unauthorized name\n${session}`, 'rejects the user name or the password'],
    [
      'DEBUG: https://192.0.2.33:443 "GET /redfish/v1/Systems HTTP/1.1" 401 None',
      'rejects the user name or the password',
    ],
    [
      `RAKP 2 message indicates an error : unauthorized role requested\n${session}`,
      'does not accept its user as an admin',
    ],
    [
      'Set Chassis Power Control to Down/Off failed: Insufficient privilege level',
      'does not permit its user to do that',
    ],
    [
      `Error in open session response message : no matching cipher suite\n${session}`,
      'does not support the cipher suite',
    ],
    [`Error in open session response message : invalid authentication algorithm`, 'does not support the cipher suite'],
    [`Error in open session response message : insufficient resources for session`, 'has too many sessions'],
    ["(Caused by SSLError(1, '[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed')", 'has a certificate'],
    [`Address lookup for bmc3 failed\nCould not open socket!\n${session}`, 'has a host name that cannot be resolved'],
    [`Could not open socket!\n${session}`, 'is unreachable: check its address'],
    [session, 'does not accept the connection: check username, password and cipher'],
    ['ERROR: Returned 1: Timeout: No Response from 192.0.2.33:161', 'does not answer, or not to this community'],
    ["ERROR: Can't find port with name 77!", 'does not know this outlet: correct plug'],
    [`Get Auth Capabilities error\n${session}`, 'does not answer: check its address'],
    ['Chassis Power is on\nERROR: Failed: Timed out waiting to power OFF', 'answers, but is too slow'],
    [`Chassis Power is on\n${session}`, 'stopped answering before it confirmed'],
    ['ERROR: Connection timed out', 'does not answer: check its address and the network path to it'],
  ] as const;
  for (const [stderr, clause] of rows) {
    const problem = problemOf('fence_x', { ...ended, stderr }, parameters, 15_000);
    t.ok(problem.startsWith(clause), `${stderr}: ${problem}`);
    t.match(problem, /^[^:]+: [^:]+$/, 'what, and the remedy');
  }
});

t.test('a device that does not answer, and one that does not act', async (t) => {
  const problem = (stderr: string) => problemOf('fence_x', { ...hung, stderr }, parameters, 15_000);
  t.equal(problem(''), 'did not answer within 15 s: check its address and the network path to it');
  const slow = 'answers, but is too slow, and has not changed the power within 15 s: check its own log';
  t.equal(problem('Unable to establish\nDEBUG: 0 Chassis Power is on'), slow, 'it has come back');
  t.equal(problem('DEBUG: 0 Chassis Power is on'), slow);
  t.equal(problem('DEBUG: PowerState is: On'), slow);
});

t.test('any other output is shown verbatim, without its last line, which is always the same', async (t) => {
  const stderr =
    "2026-06-17 15:37:19,655 ERROR: holdfast has no friends\n\n2026-06-17 15:37:19,655 ERROR: Please use '-h' for usage\n";
  const more = "see 'journalctl -t fence_x'";
  t.equal(
    problemOf('fence_x', { ...ended, stderr }, parameters, 15_000),
    `cannot be used, because its agent failed ((username) has no friends): ${more}`,
  );
  const killed = {
    kind: 'signal',
    signal: 'SIGSEGV',
    survivors: [],
    stdout: '',
    stderr: '',
    truncated: false,
  } as const;
  t.equal(
    problemOf('fence_x', killed, parameters, 15_000),
    `cannot be used, because its agent failed (killed by SIGSEGV): ${more}`,
  );
  const missing = { kind: 'unstartable', code: 'EAGAIN', stdout: '', stderr: '', truncated: false } as const;
  t.equal(
    problemOf('fence_x', missing, parameters, 15_000),
    'cannot be queried, because fence_x cannot be run (EAGAIN): try again later',
  );
});
