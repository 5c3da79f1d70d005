/**
 * Names RBD and iSCSI disks that QEMU opens itself, with all that is needed to open them the same way.
 */

export interface NetworkDisk {
  /** The pool or the target, as a URL without credentials. */
  readonly place: string;
  /** The options of QEMU's block driver (`BlockdevOptionsRbd`, `BlockdevOptionsIscsi`). They call the secret `secretId`. */
  readonly options: Readonly<Record<string, unknown>> & {
    readonly driver: string;
    readonly user?: string;
    readonly conf?: string | undefined;
    readonly server?: readonly { readonly host: string; readonly port: string }[];
  };
  /** The file with the secret in base64; null if none is needed. The secret itself never passes through the agent. */
  readonly secretFile: string | null;
  /** False if the disk is only opened, which also needs an answer from the server. */
  readonly mayRead: boolean;
}

export const secretId = 'secret0';

const prefix = 'qemu:';

/** Returns the name that stands for the disk in `HealthNeeds`. */
export function networkDiskName(disk: NetworkDisk): string {
  return `${prefix}${JSON.stringify(disk)}`;
}

/** Returns null for a file or a device. */
export function networkDiskOf(name: string): NetworkDisk | null {
  return name.startsWith(prefix) ? JSON.parse(name.slice(prefix.length)) : null;
}
