/** The definition of a VM in an exported configuration: indented XML without secrets, and the UEFI variables apart. */

import { HoldfastError } from '../../../../core/errors.js';
import type { DefinitionFormat } from '../../../../ports/resource-driver.js';
import { XmlError } from '../../../os/xml.js';
import { readDomain } from '../domain.js';
import { sizeOf, withSizeOf } from '../state/running-size.js';
import { fitting, indented, joinDefinition, splitDefinition, withXml } from './definition.js';
import { describeChange, isCompletion, outlineOf, replacedDisk } from './differences.js';
import { digestOf } from './ledger.js';
import { withoutCredentials, withoutSecrets } from './secrets.js';

export const definitionFormat: DefinitionFormat = {
  revisionAfter(before, after) {
    const [was = '', is = ''] = [before, after].map((each) => withoutCredentials(splitDefinition(each).xml));
    return was === is || isCompletion(was, is) ? null : digestOf(is).slice(0, 12);
  },

  editIn(before, after) {
    const { xml } = splitDefinition(after);
    return xml === splitDefinition(before).xml ? null : digestOf(xml);
  },

  outlineOf,

  sizeOf,

  write(definition, hide) {
    const { xml, state } = splitDefinition(definition);
    return { text: `${withoutSecrets(indented(xml), hide)}\n`, variables: state.variables ?? null };
  },

  read({ text, variables }, current, keepsSize = false) {
    const xml = fitting(storedXml(text));
    const { uuid, cpus, memoryMiB } = readDomain(xml);
    if (memoryMiB === 0) {
      const remedy = "give a whole number and one of libvirt's units, such as <memory unit='MiB'>2048</memory>";
      throw new HoldfastError('HF_ARGUMENT', `the VM definition has no valid size for its memory: ${remedy}`);
    }
    if (current === null) {
      if (variables !== null && !/^[\w+/=]+$/.test(variables))
        throw new HoldfastError('HF_ARGUMENT', 'its uefi-variables are damaged: restore them, or remove the key');
      return { definition: joinDefinition({ xml, state: variables === null ? {} : { variables } }), cpus, memoryMiB };
    }
    // The guest changes its UEFI variables, so those in a file are only for a new cluster.
    const before = splitDefinition(current);
    if (before.xml === xml) return { definition: current, ...sizeOf(current) };
    refuseOtherData(readDomain(current).uuid === uuid ? replacedDisk(before.xml, xml) : 'UUID');
    const after = withXml({ domain: readDomain(current), cluster: before }, xml).cluster;
    const definition = fitting(withSizeOf(keepsSize ? current : null, joinDefinition(after)));
    return { definition, ...sizeOf(definition), summary: describeChange(before, after) };
  },
};

function storedXml(text: string): string {
  try {
    return splitDefinition(text.replace(/^\s*<\?xml[^>]*\?>/, '')).xml;
  } catch (error) {
    if (!(error instanceof XmlError)) throw error;
    throw new HoldfastError('HF_ARGUMENT', `the VM definition is not valid XML (${error.reason}): correct it`);
  }
}

/** A file from before a snapshot or a block copy would make the VM start from old data. */
function refuseOtherData(what: string | null): void {
  if (what === null) return;
  const remedy = "export the configuration again, or make this change with 'virsh edit' on the VM's node";
  throw new HoldfastError(
    'HF_CONFLICT',
    `the definition in the file has another ${what} than the VM has now: ${remedy}`,
  );
}
