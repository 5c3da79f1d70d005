/** A VM's UEFI variables, such as its boot entries and Secure Boot keys. libvirt keeps them in a file on each node. */

import type { Kind } from './kind.js';

export const variables: Kind = {
  home: 'file-of-run',
  // A guest changes them at most a few times per boot.
  rereadMs: 300_000,
  ifTooLarge:
    'it starts elsewhere without its newest boot entries: put their file on shared storage, with <nvram> in its definition',
  read: async ({ vm: { domain }, files }) => (domain.variablesFile === null ? null : files.read(domain.variablesFile)),
  isMissing: ({ vm }) => vm.domain.variablesFile !== null,
  async place({ vm: { domain }, files, stored }) {
    if (domain.variablesFile !== null && stored !== null) await files.write(domain.variablesFile, stored);
    return null;
  },
};
