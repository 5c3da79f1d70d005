import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { HoldfastError } from '../../src/core/errors.js';
import { type Config, defaultConfigFile, groupIdOf, loadConfig, parseConfig } from '../../src/host/config.js';
import fc from '../fixtures/seeded-fast-check.js';

const defaults: Config = {
  fenceBoundMs: null,
  stateDir: '/var/lib/holdfast',
  socket: '/run/holdfast/holdfast.sock',
  adminGroup: null,
  logLevel: 'info',
  ocfRoot: '/usr/lib/ocf',
  pulsePort: 5_419,
  heartbeatDisk: null,
  heartbeatDiskSocket: '/run/holdfast-disk/socket',
  migrateUri: null,
  metricsFile: null,
  beacons: true,
  corosync: { stop: ['systemctl', 'stop', 'corosync'], start: null },
  notify: { command: null, webhook: null },
  watchdog: { kind: 'kernel', device: 'auto', kappa: null, allowUnvalidated: false, requireValidation: false },
};

t.test('an empty file gives the defaults, and the result is frozen', async (t) => {
  const config = parseConfig('', 'F');
  t.strictSame(config, defaults);
  t.ok(Object.isFrozen(config) && Object.isFrozen(config.watchdog));
  t.strictSame(parseConfig('[watchdog]', 'F'), defaults);
});

t.test('every key is read', async (t) => {
  const plain = `fenceBoundMs = 15_000
    stateDir = "/srv/state"
    socket = "/run/h.sock"
    adminGroup = "ha-admins"
    logLevel = "debug"
    ocfRoot = "/opt/ocf"
    pulsePort = 7_000
    heartbeatDisk = "/mnt/shared"
    heartbeatDiskSocket = "/run/disk.sock"
    migrateUri = "qemu+tls://{node}.lan/system"
    metricsFile = "/srv/holdfast.prom"
    beacons = false
    [corosync]
    stop = ["/bin/stop"]
    start = ["/bin/start", "now"]
    [notify]
    command = ["/bin/tell", "all"]
    webhook = "https://chat.example.org/hooks/k3y"
    [watchdog]
    kappa = 2
    allowUnvalidated = true\n`;
  const expected = {
    fenceBoundMs: 15_000,
    stateDir: '/srv/state',
    socket: '/run/h.sock',
    adminGroup: 'ha-admins',
    logLevel: 'debug',
    ocfRoot: '/opt/ocf',
    pulsePort: 7_000,
    heartbeatDisk: '/mnt/shared',
    heartbeatDiskSocket: '/run/disk.sock',
    migrateUri: 'qemu+tls://{node}.lan/system',
    metricsFile: '/srv/holdfast.prom',
    beacons: false,
    corosync: { stop: ['/bin/stop'], start: ['/bin/start', 'now'] },
    notify: { command: ['/bin/tell', 'all'], webhook: 'https://chat.example.org/hooks/k3y' },
  };
  const common = { kappa: 2, allowUnvalidated: true, requireValidation: false };
  t.strictSame(parseConfig(`${plain} device = "/dev/watchdog1"`, 'F'), {
    ...expected,
    watchdog: { kind: 'kernel', device: '/dev/watchdog1', ...common },
  });
  t.strictSame(parseConfig(`${plain} emulator = "/run/dog.sock"`, 'F'), {
    ...expected,
    watchdog: { kind: 'emulated', emulator: '/run/dog.sock', ...common },
  });
});

t.test('limits are inclusive', async (t) => {
  for (const value of [12_000, 600_000]) t.equal(parseConfig(`fenceBoundMs = ${value}`, 'F').fenceBoundMs, value);
  for (const value of [11_999, 600_001]) t.throws(() => parseConfig(`fenceBoundMs = ${value}`, 'F'));
  t.ok(parseConfig(`socket = "/${'x'.repeat(106)}"`, 'F'));
  t.throws(() => parseConfig(`socket = "/${'é'.repeat(54)}"`, 'F'), { message: /at most 107 bytes/ });
});

t.test('each mistake has its own error message', async (t) => {
  const range = 'an integer from 12000 to 600000 (milliseconds)';
  const path = 'an absolute path of at most 4095 bytes';
  const cases: [string, string][] = [
    ['fenceBound = 1', "unknown key 'fenceBound' in F: did you mean 'fenceBoundMs'?"],
    ['[watchdog]\ndevcie = "x"', "unknown key 'watchdog.devcie' in F: did you mean 'watchdog.device'?"],
    ['watchdog.kapa = 1', "unknown key 'watchdog.kapa' in F: did you mean 'watchdog.kappa'?"],
    ['[wachdog]\nkappa = 1', "unknown key 'wachdog' in F: did you mean 'watchdog'?"],
    [
      '[watchdog]\nfenceBoundMs = 60000',
      "unknown key 'watchdog.fenceBoundMs' in F: did you mean 'fenceBoundMs', which belongs above the first [table]?",
    ],
    ['kappa = 1', "unknown key 'kappa' in F: did you mean 'watchdog.kappa', which belongs below [watchdog]?"],
    [
      '"__proto__" = 1',
      "unknown key '__proto__' in F: valid keys are fenceBoundMs, stateDir, socket, adminGroup, logLevel, ocfRoot, pulsePort, heartbeatDisk, heartbeatDiskSocket, migrateUri, metricsFile, beacons, corosync, notify, watchdog",
    ],
    [
      '[watchdog]\n"constructor" = 1',
      "unknown key 'watchdog.constructor' in F: valid keys are device, emulator, kappa, allowUnvalidated, requireValidation",
    ],
    ['fenceBoundMs = 5', `F: fenceBoundMs is 5, but must be ${range}`],
    ['fenceBoundMs = 15000.5', `F: fenceBoundMs is 15000.5, but must be ${range}`],
    ['fenceBoundMs = nan', `F: fenceBoundMs is NaN, but must be ${range}`],
    [
      'fenceBoundMs = "60s"',
      `F: fenceBoundMs is "60s", but must be ${range}: write fenceBoundMs = 60000, without quotes or a unit`,
    ],
    [
      'fenceBoundMs = "1 min"',
      `F: fenceBoundMs is "1 min", but must be ${range}: write fenceBoundMs = 60000, without quotes or a unit`,
    ],
    [
      'fenceBoundMs = "15000"',
      `F: fenceBoundMs is "15000", but must be ${range}: write fenceBoundMs = 15000, without quotes or a unit`,
    ],
    ['fenceBoundMs = "soon"', `F: fenceBoundMs is "soon", but must be ${range}`],
    ['stateDir = "state"', `F: stateDir is "state", but must be ${path}`],
    ['stateDir = 1979-05-27', `F: stateDir is a date, but must be ${path}`],
    ['stateDir = "/a\\u0000b"', `F: stateDir is "/a\\u0000b", but must be ${path}`],
    ['metricsFile = "/srv/metrics"', `F: metricsFile is "/srv/metrics", but must be ${path} that ends in ".prom"`],
    ['ocfRoot = true', `F: ocfRoot is true, but must be ${path}`],
    [
      'socket = ["/a"]',
      "F: socket is an array, but must be an absolute path of at most 107 bytes (the kernel's limit for a socket)",
    ],
    ['adminGroup = ""', 'F: adminGroup is "", but must be a group name of at most 64 characters'],
    [
      'logLevel = "loud"',
      'F: logLevel is "loud", but must be one of "trace", "debug", "info", "warn", "error", "fatal"',
    ],
    ['watchdog = 3', 'F: watchdog is 3, but must be a table: [watchdog]'],
    ['[[watchdog]]', 'F: watchdog is an array, but must be a table: [watchdog]'],
    ['[watchdog]\ndevice = "dog"', `F: watchdog.device is "dog", but must be "auto", "softdog" or ${path}`],
    [
      '[notify]\nwebhook = "chat.example.org/k3y"',
      'F: notify.webhook must be a URL that begins with https:// or http://',
    ],
    [
      '[notify]\ncommand = "notify --key k3y"',
      'F: notify.command must be a program and its arguments, such as ["/usr/local/bin/notify"]',
    ],
    [
      '[watchdog]\nallowUnvalidated = true\nrequireValidation = true',
      'F: watchdog.allowUnvalidated and watchdog.requireValidation contradict each other: remove one of them',
    ],
    ['[watchdog]\nkappa = 3', 'F: watchdog.kappa is 3, but must be 1 or 2'],
    ['[watchdog]\nallowUnvalidated = 1', 'F: watchdog.allowUnvalidated is 1, but must be true or false'],
    [
      '[watchdog]\ndevice = "auto"\nemulator = "/e"',
      'F: watchdog.device and watchdog.emulator are both set, but a node has only one watchdog: remove one of them',
    ],
    ['fenceBoundMs = 15000\nstateDir =', 'F:2:11: not valid TOML: '],
    ['socket = "/a"\nsocket = "/b"', 'F:2:1: not valid TOML: '],
    [`socket = ${'['.repeat(20)}${']'.repeat(20)}`, 'F:1:26: not valid TOML: '],
  ];
  for (const [text, message] of cases) {
    t.throws(() => parseConfig(text, 'F'), { code: 'HF_CONFIG', name: 'HoldfastError' }, text.slice(0, 60));
    const said = sentence(text);
    t.equal(message.endsWith(': ') || message.endsWith(':1:') ? said.slice(0, message.length) : said, message);
    t.notMatch(said, /\n|\bat .*:\d+:\d+\)/);
  }
});

function sentence(text: string): string {
  try {
    parseConfig(text, 'F');
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
  return 'accepted';
}

t.test('any text gives either a valid configuration or a one-line HoldfastError', async (t) => {
  const value = fc.oneof(
    fc.integer().map(String),
    fc.double().map(String),
    fc.string().map((text) => JSON.stringify(text)),
    fc.constantFrom('true', '[1]', '{}', '{ device = "auto" }', '1979-05-27T07:32:00Z', '"""', "'/x'", '0x4000', 'inf'),
    fc.string({ unit: 'binary' }),
  );
  const key = fc.oneof(
    fc.constantFrom(...Object.keys(defaults), 'watchdog.device', 'watchdog.kappa', '__proto__', 'a.b.c', '"toString"'),
    fc.string(),
  );
  const line = fc.oneof(
    fc.tuple(key, value).map(([name, given]) => `${name} = ${given}`),
    key.map((name) => `[${name}]`),
    fc.string({ unit: 'binary' }),
  );
  fc.assert(
    fc.property(fc.array(line, { maxLength: 6 }), fc.constantFrom('\n', '\r\n', ' '), (lines, separator) => {
      try {
        const config = parseConfig(lines.join(separator), 'F');
        const boundMs = config.fenceBoundMs ?? 12_000;
        return boundMs >= 12_000 && boundMs <= 600_000 && config.stateDir.startsWith('/');
      } catch (error) {
        return error instanceof HoldfastError && error.code === 'HF_CONFIG' && !error.message.includes('\n');
      }
    }),
    { numRuns: 5000 },
  );
  t.pass();
});

const dir = mkdtempSync(join(tmpdir(), 'holdfast-config-'));
t.teardown(() => rmSync(dir, { recursive: true }));
const file = join(dir, 'holdfast.conf');

t.test('a missing default file gives the default values', async (t) => {
  writeFileSync(file, '\uFEFFfenceBoundMs = 20000 # short\n');
  t.equal(loadConfig(file).fenceBoundMs, 20_000);
  if (!existsSync(defaultConfigFile)) t.equal(loadConfig(undefined).fenceBoundMs, null);
});

t.test('each way in which a file cannot be read has its own error message', async (t) => {
  const refused = (path: string, message: RegExp) =>
    t.throws(() => loadConfig(path), { name: 'HoldfastError', code: 'HF_CONFIG', message });
  refused(join(dir, 'missing.toml'), /missing\.toml does not exist: correct the path, or omit it/);
  refused(join(dir, 'missing', 'holdfast.conf'), /does not exist/);
  mkdirSync(join(dir, 'directory'));
  refused(join(dir, 'directory'), /is a directory: give the path of a file$/);
  refused(join(file, 'below'), /cannot be read \(ENOTDIR\): correct its path or its permissions$/);
  symlinkSync('loop', join(dir, 'loop'));
  refused(join(dir, 'loop'), /cannot be read \(ELOOP\)/);
  execFileSync('mkfifo', [join(dir, 'fifo')]);
  refused(join(dir, 'fifo'), /is not a regular file/);
  refused('/dev/zero', /is not a regular file/);
  refused('bad\0path', /cannot be read/);
  writeFileSync(file, '#'.repeat(64 * 1024));
  t.ok(loadConfig(file), 'the largest file allowed');
  writeFileSync(file, '#'.repeat(64 * 1024 + 1));
  refused(file, /is larger than 65536 bytes/);
  writeFileSync(file, Buffer.from([0x7f, 0x45, 0x4c, 0x46, 0, 1]));
  refused(file, /contains binary data instead of TOML text/);
  writeFileSync(file, Buffer.from([0x61, 0xff, 0xfe]));
  refused(file, /is not UTF-8 text/);
});

t.test(
  'a file without permission is refused',
  { skip: process.getuid?.() === 0 && 'root can read every file' },
  async (t) => {
    writeFileSync(file, '', { mode: 0o000 });
    t.throws(() => loadConfig(file), { code: 'HF_CONFIG', message: /EACCES/ });
  },
);

t.test('random bytes give either a configuration or a HoldfastError', async (t) => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      writeFileSync(file, bytes);
      try {
        return Object.isFrozen(loadConfig(file));
      } catch (error) {
        return error instanceof HoldfastError && error.code === 'HF_CONFIG' && error.message.includes(file);
      }
    }),
    { numRuns: 1000 },
  );
  t.pass();
});

const groups = [
  'root:x:0:',
  'adm:x:4:syslog,ops',
  'ops2:x:1002:',
  'ops:x:1001:alice',
  'empty:x::',
  'odd:x:1e3:',
  'cut',
];

t.test('a group is found by its whole name', async (t) => {
  const file = join(t.testdir({ group: `${groups.join('\n')}\n` }), 'group');
  t.equal(groupIdOf('root', file), 0);
  t.equal(groupIdOf('ops', file), 1_001);
  t.equal(groupIdOf('ops2', file), 1_002);
  for (const name of ['op', 'syslog', 'alice', 'nobody']) {
    t.throws(() => groupIdOf(name, file), { code: 'HF_CONFIG', message: new RegExp(`'${name}'.*groupadd ${name}`) });
  }
});

t.test('a malformed line never gives a group id, least of all 0', async (t) => {
  const file = join(t.testdir({ group: groups.join('\n') }), 'group');
  for (const name of ['empty', 'odd', 'cut']) t.throws(() => groupIdOf(name, file), { code: 'HF_CONFIG' });
  writeFileSync(file, '');
  t.throws(() => groupIdOf('root', file), { code: 'HF_CONFIG' });
});

t.test('an unreadable group file is reported', async (t) => {
  const file = join(t.testdir({}), 'group');
  t.throws(() => groupIdOf('ops', file), { code: 'HF_CONFIG', message: /cannot be read \(ENOENT\)/ });
});

t.test('the former keys of the heartbeat disk keep working, but not together with the current ones', async (t) => {
  const former = 'pulseDisk = "/mnt/a"\npulseDiskSocket = "/run/a.sock"\n';
  t.match(parseConfig(former, 'F'), { heartbeatDisk: '/mnt/a', heartbeatDiskSocket: '/run/a.sock' });
  t.throws(() => parseConfig(`${former}heartbeatDisk = "/mnt/b"`, 'F'), {
    code: 'HF_CONFIG',
    problem: { remedy: 'remove pulseDisk' },
  });
});

t.test('a syntax error names what an editor has put into the file', async (t) => {
  for (const space of ['\u00a0', '\u202f', '\u200b', '\u3000'])
    t.match(sentence(`# a\nlogLevel =${space}"info"`), /^F:2:\d+: not valid TOML: .*: replace the invisible character/);
  t.match(sentence('logLevel = “info”'), /: replace the typographic quotes/);
  t.match(sentence('logLevel = info'), /: put the value in quotes$/);
  for (const text of ['logLevel = "info"\rsocket = "/a"\r', '# a\rlogLevel = "info"\r'])
    t.match(sentence(text), /: save the file with LF as the line ending/);
});
