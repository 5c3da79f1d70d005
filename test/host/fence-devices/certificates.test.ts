/** A PEM file is read however an editor has saved it. */

import { rootCertificates } from 'node:tls';
import t from 'tap';
import { certificatesIn } from '../../../src/host/fence-devices/hypervisors/certificates.js';

t.test('line endings and indentation make no difference, but damage does', async (t) => {
  const pem = rootCertificates.slice(0, 2).join('\n');
  const expected = certificatesIn(pem);
  t.equal(expected?.match(/BEGIN/g)?.length, 2);
  for (const ending of ['\r', '\r\n', '\n\n', '\n  ', '\u00a0\n'])
    t.equal(certificatesIn(pem.replaceAll('\n', ending)), expected, JSON.stringify(ending));
  t.equal(certificatesIn(pem.replace(/\n.+\n/, '\n')), undefined);
});
