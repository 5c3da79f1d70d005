/** An error in corosync.conf names a cause that an editor does not show. */

import t from 'tap';
import { parseSections } from '../../../src/host/corosync/syntax.js';
import { debianDefault } from '../../fixtures/corosync/setup-machines.js';

t.test('CR alone is named as the cause, however long the file is', async (t) => {
  const texts = [debianDefault.replaceAll('\n', '\r'), '# a\rtotem {\r}\r', 'totem {\r}\r\n', '# a\ntotem {\r}\n'];
  for (const text of texts)
    t.throws(() => parseSections(text), { code: 'HF_COROSYNC', message: /CR alone: save it with LF/ });
  t.doesNotThrow(() => parseSections(debianDefault.replaceAll('\n', '\r\n')));
});

t.test('so is a no-break space', async (t) => {
  t.throws(() => parseSections('totem {\n\u00a0version: 2\n}\n'), {
    message: /line 2 .*: remove the invisible character/,
  });
});
