/** Finds a CPU model with which VMs can migrate between nodes that have different CPUs. */

import { compareText } from '../../../../core/names.js';
import { type Problem, problem } from '../../../../core/problem.js';
import { parseXml } from '../../../os/xml.js';
import { childOf } from '../domain.js';
import type { Libvirt } from '../libvirt.js';

export interface HostCpu {
  readonly arch: string;
  /** The model and the features that a `host-model` VM gets there. */
  readonly hostModel: string;
  /** The named models whose features it has all. */
  readonly usable: readonly string[];
}

/** Reads the domain capabilities (formatdomaincaps.html) in virsh's output. Returns null if it has none with a CPU. */
export function hostCpuIn(output: string): HostCpu | null {
  const [xml] = /<domainCapabilities>.*<\/domainCapabilities>/s.exec(output) ?? [];
  if (xml === undefined) return null;
  const root = parseXml(xml);
  const inMode = (name: string) =>
    childOf(root, 'cpu')?.children.find(({ attributes }) => attributes.get('name') === name)?.children ?? [];
  const parts = inMode('host-model').flatMap(({ name, text, attributes }) => {
    if (name === 'feature') return `${attributes.get('policy')} ${attributes.get('name')}`;
    return name === 'model' ? text : [];
  });
  if (parts.length === 0) return null;
  const usable = inMode('custom').filter(({ attributes }) => attributes.get('usable') === 'yes');
  return {
    arch: childOf(root, 'arch')?.text ?? '',
    hostModel: parts.sort(compareText).join(),
    usable: usable.map(({ text }) => text),
  };
}

/** Returns null if the CPUs are alike. Of the models that all support, it names the one with the most features. */
export async function mixedCpus(
  cpus: readonly HostCpu[],
  libvirt: Pick<Libvirt, 'countCpuFeatures'>,
): Promise<Problem | null> {
  const [first] = cpus;
  if (first === undefined || cpus.every(({ hostModel }) => hostModel === first.hostModel)) return null;
  const cause = "the nodes' CPUs differ, so a VM with host-model or host-passthrough may be unable to migrate";
  let best = { model: '', features: -1 };
  for (const model of [...first.usable].sort(compareText)) {
    if (!cpus.every(({ usable }) => usable.includes(model))) continue;
    const features = await libvirt.countCpuFeatures(first.arch, model).catch(() => 0);
    if (features > best.features) best = { model, features };
  }
  if (best.model === '')
    return problem(cause, 'no CPU model suits all nodes, so keep such VMs on alike nodes with a rule');
  const element = `<cpu mode='custom'><model>${best.model}</model></cpu>`;
  return problem(cause, `all nodes support ${best.model}, so set ${element} with 'virsh edit', and restart the VM`);
}
