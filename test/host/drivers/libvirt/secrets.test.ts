import t from 'tap';
import { definitionFormat } from '../../../../src/host/drivers/libvirt/definitions/file-format.js';

const domain = (content: string): string =>
  `<domain xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'><name>a</name><uuid>11111111-2222-3333-4444-555555555555</uuid><memory unit='MiB'>64</memory>${content}</domain>`;

function exported(content: string): { text: string; secrets: string[] } {
  const secrets: string[] = [];
  const { text } = definitionFormat.write(domain(content), (_name, secret) => `{${secrets.push(secret) - 1}}`);
  return { text, secrets };
}

const places = {
  notes: '<description>root: hunter2</description>',
  'notes in CDATA': '<description><![CDATA[<b>hunter2</b>]]></description>',
  'a command line': '<os><cmdline>quiet rootpw hunter2</cmdline></os>',
  'an argument of init': '<os><initarg>hunter2</initarg></os>',
  'the environment of init': "<os><initenv name='DB'>hunter2</initenv></os>",
  'foreign metadata': "<metadata><app:db xmlns:app='urn:app' login='hunter2'/></metadata>",
  'an argument of QEMU':
    "<qemu:commandline><qemu:arg value='-smbios'/><qemu:arg value='type=11,value=hunter2'/></qemu:commandline>",
  'the environment of QEMU': "<qemu:commandline><qemu:env name='A' value='hunter2'/></qemu:commandline>",
  'a property of a device': "<qemu:override><qemu:property name='user' type='string' value='hunter2'/></qemu:override>",
  'the arguments of a boot loader': '<bootloader_args>hunter2</bootloader_args>',
  'a seed in the serial number':
    "<sysinfo><system><entry name='serial'>ds=nocloud;s=https://192.0.2.1/hunter2/</entry></system></sysinfo>",
  'an OEM string': '<sysinfo><oemStrings><entry>hunter2</entry></oemStrings></sysinfo>',
  'a fw_cfg entry': "<sysinfo><entry name='opt/com.example/a'>hunter2</entry></sysinfo>",
  'a console password': '<devices><graphics passwd = "hunter2"/></devices>',
};

for (const [place, content] of Object.entries(places))
  t.test(`an export hides ${place}, and can be read back`, async (t) => {
    const { text, secrets } = exported(content);
    t.notMatch(text, 'hunter2');
    const restored = text.replace(/\{(\d+)\}/g, (_whole, at: string) => secrets[Number(at)] ?? '');
    t.equal(definitionFormat.read({ text: restored, variables: null }, null).definition, domain(content));
  });

t.test('an export shows the hardware and the operating system', async (t) => {
  const system = "<libosinfo:libosinfo xmlns:libosinfo='urn:os'><libosinfo:os id='debian12'/></libosinfo:libosinfo>";
  const hardware = "<sysinfo><system><entry name='serial'>17</entry></system></sysinfo>";
  const option = "<qemu:commandline><qemu:arg value='-no-hpet'/></qemu:commandline>";
  t.strictSame(exported(`<metadata>${system}</metadata>${hardware}${option}`).secrets, []);
});

t.test('new notes are a new revision, so that an older file cannot overwrite them', async (t) => {
  t.match(definitionFormat.revisionAfter(domain(places.notes), domain('<description>b</description>')), /^\w{12}$/);
});
