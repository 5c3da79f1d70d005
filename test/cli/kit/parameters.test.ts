import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import t from 'tap';
import { readParameters } from '../../../src/cli/kit/parameters.js';
import { withOutput } from '../../fixtures/agent/run-holdfast.js';

t.test('a value is read from a file verbatim, without the final line ending', async (t) => {
  const files = {
    secret: 'p=ss @wörd \n',
    windows: '\uFEFFsecret\r\n',
    key: 'first\nsecond\n\n',
    bare: 'x',
    'a=b': 'y',
  };
  const path = t.testdir(files);
  const pairs = Object.keys(files).map((name) => `p=${join(path, name)}`);
  t.same(await readParameters(pairs), ['p=p=ss @wörd ', 'p=secret', 'p=first\nsecond\n', 'p=x', 'p=y']);
  t.same(await readParameters(), []);
});

t.test('white space at the end of a password is warned of', async (t) => {
  const files = { space: 's3cret \n', line: 's3cret\n\n', cr: 's3cret\r', plain: 's3cret\r\n', key: 'a\nb\n\n' };
  const path = t.testdir(files);
  const pairs = Object.keys(files).map((name) => `${name}=${join(path, name)}`);
  const { stderr } = await withOutput(async () => (await readParameters(pairs)).length);
  t.strictSame(stderr.match(/\w+(?= ends with white space)/g), ['space', 'line', 'cr']);
  t.notMatch(stderr, 's3cret');
});

t.test('a value can come from standard input or from another program', async (t) => {
  const module = new URL('../../../src/cli/kit/parameters.js', import.meta.url).href;
  const program = `
    import { readParameters } from ${JSON.stringify(module)};
    process.stdout.write(JSON.stringify(await readParameters(process.argv.slice(1))));`;
  const script = 'echo one | "$0" --input-type=module -e "$1" a=- b=<(sleep 0.1; echo two)';
  const said = execFileSync('bash', ['-c', script, process.execPath, program], { encoding: 'utf8' });
  t.same(JSON.parse(said), ['a=one', 'b=two']);
});

t.test('a file without a usable value is refused, and its content is not shown', async (t) => {
  const path = t.testdir({ empty: '\n', long: 's3cret'.repeat(1_000), latin: Buffer.from('s3cret\xe4', 'latin1') });
  const cases: readonly (readonly [string, RegExp])[] = [
    ['password', /must be written NAME=FILE$/],
    ['password=', /must be written NAME=FILE$/],
    [`password=${path}/none`, /password cannot be read from .*none: the system reports ENOENT; check the file's name/],
    [`password=${path}`, /the system reports EISDIR/],
    [`password=${path}/empty`, /it is empty; for an empty value, write password=$/],
    [`password=${path}/long`, /it is longer than 4096 bytes/],
    ['password=/dev/zero', /it is longer than 4096 bytes/],
    [`password=${path}/latin`, /it is not UTF-8 text/],
  ];
  for (const [pair, message] of cases) {
    await t.rejects(readParameters([pair]), { code: 'HF_ARGUMENT', message }, pair);
    await readParameters([pair]).catch((error: Error) => t.notMatch(error.message, /s3cret/));
  }
});

t.test('the text in a file of certificates does not count towards the limit', async (t) => {
  const pem = rootCertificates[0] ?? '';
  const pairs = [`ca=${t.testdir({ ca: `${'Modulus: 00:c2\n'.repeat(400)}${pem}\n` })}/ca`];
  const [pair = ''] = await readParameters(pairs, 'ca');
  t.equal(pair.replace(/\s/g, ''), `ca=${pem}`.replace(/\s/g, ''));
  await t.rejects(readParameters(pairs), { code: 'HF_ARGUMENT' });
});
