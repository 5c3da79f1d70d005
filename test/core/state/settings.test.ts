import t from 'tap';
import { type Probe, parseProbe } from '../../../src/core/state/settings.js';

t.test('a probe is an address, a page at an address, or a command', async (t) => {
  const cases: readonly (readonly [string, Probe])[] = [
    ['tcp:192.0.2.7:80', { type: 'tcp', address: '192.0.2.7', port: 80 }],
    ['tcp:[2001:db8::7]:5432', { type: 'tcp', address: '2001:db8::7', port: 5_432 }],
    ['http://192.0.2.7', { type: 'http', url: 'http://192.0.2.7/' }],
    ['https://[2001:db8::7]:8443/a?b=c@d', { type: 'http', url: 'https://[2001:db8::7]:8443/a?b=c@d' }],
    ['command:/bin/check', { type: 'command', file: '/bin/check', args: [] }],
    ['command:/bin/check  -v /srv/', { type: 'command', file: '/bin/check', args: ['-v', '/srv/'] }],
  ];
  for (const [text, probe] of cases) t.strictSame(parseProbe(text), probe, text);
});

t.test('anything else is refused, and so are host names and passwords', async (t) => {
  const refused = [
    ...['', 'tcp:192.0.2.7', 'tcp:192.0.2.7:0', 'tcp:192.0.2.7:65536', 'tcp:192.0.2.256:80', 'tcp:192.0.2.7/x:80'],
    ...['tcp:db.example:5432', 'http://localhost/', 'https://web.example/health', 'http://1.2.3.4.example/'],
    ...['http://', 'http:192.0.2.7', 'http://192.0.2.7/a b', 'http://192.0.2.7:0/', 'ftp://192.0.2.7/', 'http://[::1'],
    ...['http://admin:secret@192.0.2.7/', 'tcp:admin@192.0.2.7:80'],
    ...['command:', 'command:check', 'command:/', 'command:/bin/', '/bin/check'],
  ];
  for (const text of refused) t.equal(parseProbe(text), null, text);
});

t.test('quotes group the words of a command, and are text anywhere else', async (t) => {
  const cases = {
    "-q 'status: ok' \"a  b\" ''": ['-q', 'status: ok', 'a  b', ''],
    "--expect='it is' '\"ok\"'": ['--expect=it is', '"ok"'],
    '{"status":"ok"} it\'s \'open': ['{"status":"ok"}', "it's", "'open"],
  };
  for (const [typed, args] of Object.entries(cases))
    t.strictSame(parseProbe(`command:/bin/check ${typed}`), { type: 'command', file: '/bin/check', args }, typed);
});
