/** The binaries show the effects of the hardening flags in binding.gyp. */

import { execFileSync } from 'node:child_process';
import t from 'tap';
import { packageFile } from '../../../src/host/package-files.js';

for (const name of ['holdfast.node', 'holdfast-disk', 'holdfast-beacon', 'holdfast-probe', 'watchdog-emulator']) {
  t.test(`${name} is hardened`, async (t) => {
    const args = [
      '--wide',
      '--file-header',
      '--segments',
      '--dynamic',
      '--dyn-syms',
      packageFile(`build/Release/${name}`),
    ];
    const elf = execFileSync('readelf', args, { encoding: 'utf8', env: { ...process.env, LC_ALL: 'C' } });
    t.ok(/ __stack_chk_fail@/.test(elf), 'stack protector');
    t.ok(/ __\w+_chk@/.test(elf), 'fortified functions');
    t.ok(/Type: +DYN /.test(elf), 'position-independent');
    t.ok(/GNU_RELRO/.test(elf), 'read-only relocations');
    t.ok(/BIND_NOW/.test(elf), 'immediate binding');
    t.ok(/GNU_STACK .* RW /.test(elf), 'no executable stack');
  });
}
