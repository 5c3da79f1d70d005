import t from 'tap';
import { findMoveProblems } from '../../../../src/host/drivers/libvirt/checks/moves.js';
import { Libvirt } from '../../../../src/host/drivers/libvirt/libvirt.js';
import type { CommandRunner } from '../../../../src/host/os/process.js';

/** As libvirt 9.0 counts them. */
const features: Readonly<Record<string, number>> = { qemu64: 27, Nehalem: 31, EPYC: 66 };

function capabilities(model: string, feature: string, ...usable: string[]): string {
  const models = Object.keys(features).map((each) => {
    return `<model usable='${usable.includes(each) ? 'yes' : 'no'}' vendor='unknown'>${each}</model>`;
  });
  return `<domainCapabilities><arch>x86_64</arch><cpu><mode name='host-passthrough' supported='no'/>
    <mode name='host-model' supported='yes'><model fallback='forbid'>${model}</model>
      <feature policy='require' name='${feature}'/></mode>
    <mode name='custom' supported='yes'>${models.join('')}</mode></cpu></domainCapabilities>\n\n<capabilities></capabilities>`;
}

const epyc = capabilities('EPYC', 'ss', 'qemu64', 'Nehalem', 'EPYC');

/** @param other what virsh prints for node2 */
function found(other: string) {
  const run: CommandRunner = async (_, { args }) => {
    const stdout = args[1]?.includes('node2') ? other : epyc;
    return { kind: 'exit', status: 0, stdout, stderr: '', truncated: false };
  };
  const libvirt = new Libvirt({ call: () => Promise.reject(new Error('no VM')), watch: () => undefined });
  libvirt.countCpuFeatures = async (_, model) => features[model] ?? 0;
  const settings = { migrateUri: 'qemu+ssh://{node}/system', nodes: ['node2', 'node3'], sids: ['vm:gone'] };
  return findMoveProblems(settings, libvirt, run);
}

t.test('for mixed CPUs, doctor names the richest model that all nodes support', async (t) => {
  t.same(await found(epyc), []);
  t.match(await found(capabilities('Nehalem', 'ss', 'qemu64', 'Nehalem')), [
    ['note', { text: /^the nodes' CPUs differ/, remedy: /^all nodes support Nehalem, .*<model>Nehalem<\/model>/ }],
  ]);
  t.match(await found(capabilities('EPYC', 'pku', 'qemu64', 'EPYC')), [['note', { remedy: /support EPYC,/ }]]);
  t.match(await found(capabilities('486', 'ss')), [['note', { remedy: /^no CPU model suits all nodes/ }]]);
  t.same(await found('<capabilities></capabilities>'), [], 'a node without QEMU has no models to compare');
});
