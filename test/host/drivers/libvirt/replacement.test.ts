import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { validateReplacement } from '../../../../src/host/drivers/libvirt/definitions/replacement.js';
import { Virsh } from '../../../../src/host/drivers/libvirt/virsh.js';
import { runChild } from '../../../../src/host/os/process.js';

/** Like the real one, it opens the file that it is given. */
const virsh = `#!/bin/sh
[ ! -e "$0.down" ] || { echo 'error: failed to connect' >&2; exit 1; }
[ "$1" = version ] || ! grep -q '<odd' "$4" || { printf 'error: unexpected feature\\npasswd\\n' >&2; exit 1; }
`;
const { PATH } = process.env;

function useVirsh(directory: string): void {
  chmodSync(join(directory, 'virsh'), 0o755);
  process.env.PATH = `${directory}:${PATH}`;
}

t.test('a replacement that libvirt rejects is refused, unless it says the same of the working one', async (t) => {
  useVirsh(t.testdir({ virsh }));
  await t.resolves(validateReplacement(new Virsh(runChild), '<a/>', '<b/>'));
  await t.rejects(validateReplacement(new Virsh(runChild), '<a/>', '<odd/>'), {
    code: 'HF_ARGUMENT',
    message: /\(unexpected feature\)/,
  });
  await t.resolves(validateReplacement(new Virsh(runChild), '<odd/>', '<odd a="1"/>'));
});

t.test('nothing passes while libvirt is down', async (t) => {
  useVirsh(t.testdir({ virsh, 'virsh.down': '' }));
  await t.rejects(validateReplacement(new Virsh(runChild), '<a/>', '<b/>'), { code: 'HF_BUSY' });
});
