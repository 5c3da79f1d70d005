/** What a scenario can do with any lab cluster, whether its nodes are namespaces, containers or QEMU guests. */

import { Agents } from '../agents.js';

export abstract class Cluster extends Agents {
  /** Runs a shell script on a node as root, and returns its output. Rejects at the first command that fails. */
  abstract shell(node: number, script: string): Promise<string>;
  abstract powerOff(node: number): Promise<void>;
  /** Powers a node on unless it is on, and resolves when `shell` works there. */
  abstract boot(node: number): Promise<void>;
  /** Reboots a node as its user would, and resolves when the old system has ended. */
  abstract reboot(node: number): Promise<void>;
  /** Crashes the kernel. Absent if the nodes have none of their own. */
  panic?(node: number): Promise<void>;
  /** Drops all packets of a node. */
  abstract cut(node: number): Promise<void>;
  /** Drops those between it and the other nodes. It still reaches clients and storage. */
  abstract isolate(node: number): Promise<void>;
  /** Ends all network faults. */
  abstract heal(): Promise<void>;

  othersOf(node: number): number[] {
    return this.machines.filter((each) => each !== node);
  }
}
