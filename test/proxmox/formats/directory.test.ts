import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { readPveFiles } from '../../../src/proxmox/formats/directory.js';

const directory = mkdtempSync(join(tmpdir(), 'holdfast-pve-'));
t.teardown(() => rmSync(directory, { recursive: true }));

function withFiles(files: Readonly<Record<string, string | Buffer>>): string {
  const path = mkdtempSync(join(directory, 'pve-'));
  mkdirSync(join(path, 'ha'));
  for (const [name, content] of Object.entries(files)) writeFileSync(join(path, name), content);
  return path;
}

t.test('the files may be in the directory or in ha', async (t) => {
  const files = { 'ha/rules.cfg': '', 'ha/fence.cfg': '# none\n\n', 'datacenter.cfg': '', 'storage.cfg': '' };
  const { names, notes } = readPveFiles(withFiles(files));
  t.match(names, { rules: 'ha/rules.cfg', datacenter: 'datacenter.cfg' });
  t.same(notes, [], 'files outside ha are not those of the HA manager, and a fence.cfg without devices loses nothing');
  t.match(readPveFiles(join(withFiles(files), 'ha')).names, { rules: 'rules.cfg' });
});

t.test("comments from Proxmox VE's web interface are Latin-1, those from a terminal UTF-8", async (t) => {
  const web = Buffer.from('vm: 1\n\tcomment caf\xe9\n\n', 'latin1');
  const path = withFiles({ 'ha/resources.cfg': Buffer.concat([web, Buffer.from('vm: 2\n\tcomment café ☕\n')]) });
  t.same(
    readPveFiles(path).resources.resources.map(({ comment }) => comment),
    ['café', 'café ☕'],
  );
});

t.test('a byte order mark is dropped', async (t) => {
  for (const settings of ['ha: shutdown_policy=freeze\r\n', '{"ha":{"shutdown_policy":"freeze"}}']) {
    const files = { 'ha/resources.cfg': '\ufeffvm: 1\n', 'datacenter.cfg': `\ufeff${settings}` };
    const { resources, datacenter } = readPveFiles(withFiles(files));
    t.match(resources.resources, [{ sid: 'vm:1' }]);
    t.same(datacenter.options, { shutdownPolicy: 'freeze' });
  }
});

t.test('anything but readable text is refused, with its position and a remedy', async (t) => {
  const special = (make: (path: string) => void): string => {
    const path = withFiles({});
    make(join(path, 'ha', 'rules.cfg'));
    return path;
  };
  const cases: readonly (readonly [string, RegExp])[] = [
    [withFiles({}), /has a resources.cfg, .*: name the directory with the configuration of Proxmox VE/],
    [withFiles({ 'rules.cfg': '', 'ha/rules.cfg': '' }), /has both rules.cfg and ha\/rules.cfg: remove the one/],
    [withFiles({ 'ha/rules.cfg': Buffer.from('vm: 1\n', 'utf16le') }), /rules.cfg:1 is not UTF-8 text: save the file/],
    [
      withFiles({ 'ha/rules.cfg': Buffer.from('#\n# \xe4\n', 'latin1') }),
      /rules.cfg:2 is not UTF-8 text: save the file/,
    ],
    [withFiles({ 'ha/rules.cfg': ' '.repeat(1024 * 1024 + 1) }), /larger than 1048576 bytes: check/],
    [special(mkdirSync), /rules.cfg is not a file: put one there/],
    [special((path) => symlinkSync('/dev/zero', path)), /rules.cfg is not a file: put one there/],
    [special((path) => execFileSync('mkfifo', [path])), /rules.cfg is not a file: put one there/],
    [special((path) => symlinkSync(path, path)), /rules.cfg cannot be read \(ELOOP\): check the file/],
  ];
  for (const [path, message] of cases) t.throws(() => readPveFiles(path), { code: 'HF_ARGUMENT', message });
});
