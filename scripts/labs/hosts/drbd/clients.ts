/** The two clients that commit all the time: a VM on the DRBD resource `web`, and a unit in the stack on `db`. */

import assert from 'node:assert/strict';
import type { Socket } from 'node:dgram';
import { join } from 'node:path';
import type { StatusReport } from '../../../../src/status/report.js';
import { until } from '../../command.js';
import { type Ack, AckLog, listen } from '../../storage/acks.js';
import { acknowledgedBytes, violations } from '../../storage/checker.js';
import { bootSector, writerXml } from '../../storage/writer.js';
import { sources } from '../image.js';
import { eventually, type HostLab, patienceMs } from '../lab.js';
import { servers } from './guide.js';

export const witness = 3;
/** The resources whose replicas Holdfast tracks. */
export const bases = ['vm:web', 'drbd:db'] as const;
const [vmDisk, records] = ['/dev/drbd/by-res/web/0', '/srv/db/records'];
/** One or two acknowledgements may have been under way when a fault began. */
const freshAcks = 3;

type Name = 'vm' | 'stack';

export class Clients {
  readonly #lab: HostLab;
  readonly #logs = { vm: new AckLog(), stack: new AckLog() };
  readonly #sockets: Socket[] = [];
  readonly #names: readonly Name[];

  constructor(lab: HostLab, names: readonly Name[] = ['vm', 'stack']) {
    this.#lab = lab;
    this.#names = names;
  }

  get all(): readonly { readonly name: string; readonly acks: readonly Ack[] }[] {
    return this.#names.map((name) => ({ name, acks: this.#logs[name].acks }));
  }

  /** The node of the VM's last write. */
  get node(): number {
    return this.#logs.vm.acks.at(-1)?.node ?? 0;
  }

  /** Replaces the guide's VM, and the clients of an earlier run. */
  async start(): Promise<void> {
    const lab = this.#lab;
    const observer = { address: '10.77.0.254', enter: lab.enter };
    const [vm, stack] = [await listen(observer, this.#logs.vm), await listen(observer, this.#logs.stack)];
    this.#sockets.push(vm, stack);
    const present = (await this.status()).services.map(({ sid }) => sid);
    const earlier = ['vm:web', 'unit:writer.service'].filter((sid) => present.includes(sid));
    for (const sid of earlier) await lab.shell(1, `holdfast remove ${sid} --wait`);
    const { address, port } = stack.address();
    const prepare = async (node: number) => {
      await lab.copy(join(sources, 'drbd', 'write-records'), node, '/root/write-records');
      await lab.shell(
        node,
        `printf '[Service]\\nExecStart=perl /root/write-records ${records} ${address} ${port}\\n' >/etc/systemd/system/writer.service
        systemctl daemon-reload
        rm -f ${records}
        virsh undefine web || :
        drbdadm secondary web
        sync`,
      );
    };
    await Promise.all(servers.map(prepare));
    const xml = writerXml({ name: 'web', type: 'block', source: `<source dev='${vmDisk}'/>` }, vm.address());
    await lab.shell(
      1,
      `drbdadm primary web
      dd if=/dev/zero of=${vmDisk} bs=1M count=8 oflag=direct status=none
      echo ${(await bootSector()).toString('base64')} | base64 --decode | dd of=${vmDisk} conv=fsync status=none
      virsh define /dev/stdin <<'END'\n${xml}END`,
    );
    // The VM comes last: while it starts, its node can be too busy to take part in a change.
    if (this.#names.includes('stack')) await lab.shell(1, 'holdfast add unit:writer.service --stack db --wait');
    await lab.shell(1, 'holdfast add vm:web');
    await this.untilWriting(servers);
  }

  close(): void {
    for (const socket of this.#sockets.splice(0)) socket.close();
  }

  /** The witness is never down. */
  status(): Promise<StatusReport> {
    return eventually('the status', () => this.#lab.status(witness));
  }

  /** Waits for new writes from each client on one of these nodes. */
  async untilWriting(nodes: readonly number[]): Promise<void> {
    const sinceMs = performance.now();
    const writes = ({ acks }: { acks: readonly Ack[] }) =>
      acks.filter(({ atMs, node }) => atMs > sinceMs && nodes.includes(node)).length >= freshAcks;
    await until(`the clients to write on the nodes [${nodes}]`, () => this.all.every(writes), patienceMs);
  }

  /** Waits until all nodes are up, everything runs, and all replicas are current and connected. */
  async untilSteady(): Promise<void> {
    await this.#lab.untilWhole();
    await eventually('all replicas to be current', async () => {
      const { drbd = [], services } = await this.status();
      const replicas = drbd.flatMap((each) => each.replicas);
      const inSync = replicas.filter(({ state, connection }) => state === 'current' && connection === 'Connected');
      const isAtRest = services.every(({ state, running }) => state === 'started' && running);
      return isAtRest && inSync.length === this.#names.length * servers.length;
    });
    await this.untilWriting(servers);
  }

  async moveTo(node: number): Promise<void> {
    const { services } = await this.status();
    for (const sid of bases.filter((base) => services.find((each) => each.sid === base)?.node !== `node${node}`))
      await this.#lab.change(witness, `/v1/resources/${sid}/migrate`, { node: `node${node}` }, patienceMs);
    await this.untilWriting([node]);
  }

  /** Compares all acknowledgements with the file, and with the VM's backing device on these servers. */
  async check(nodes = servers): Promise<void> {
    const stackNode = this.#logs.stack.acks.at(-1)?.node ?? 0;
    const copies = [
      ...nodes.map((node) => ({ node, file: '/dev/vg0/web', acks: [...this.#logs.vm.acks] })),
      ...(this.#names.includes('stack') ? [{ node: stackNode, file: records, acks: [...this.#logs.stack.acks] }] : []),
    ];
    for (const { node, file, acks } of copies) {
      const blocks = Math.ceil(acknowledgedBytes(acks) / 4_096);
      const read = `dd if=${file} bs=4096 count=${blocks} iflag=direct status=none | base64`;
      const [first] = violations(acks, Buffer.from(await this.#lab.shell(node, read), 'base64'));
      assert.equal(first, undefined, `${file} on node${node}: ${first?.text}`);
    }
  }
}
