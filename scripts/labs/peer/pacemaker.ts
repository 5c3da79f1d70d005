/** Debian's Pacemaker in the comparison. It only ever runs inside lab nodes: see `only-in-node`. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { machines } from '../cluster/lab.js';
import { root, until } from '../command.js';
import { cibOf, membershipIn, ocfResource, preference } from './cib.js';
import { Contender, dummyNames, limitMs, type Setup, serviceOf } from './contender.js';

export const pacemakerPackages = ['pacemaker', 'pacemaker-cli-utils', 'sbd'];
const starter = join(root, 'scripts/labs/peer/start-pacemaker');
/** Each look at the status costs CPU that the cluster needs. */
const pollMs = 400;

export class Pacemaker extends Contender {
  readonly product = 'pacemaker';
  readonly statusCommand = ['crm_mon', '-1'];

  /** @param packages the directory with the files of `pacemakerPackages` */
  constructor(
    setup: Setup,
    readonly packages: string,
  ) {
    super(setup, { NOAGENT: '1' });
  }

  async up(): Promise<void> {
    await this.lab.run('up', machines.length);
    for (const node of machines) writeFileSync(this.lab.path(node, 'cib.xml'), this.#cib());
    await Promise.all(machines.map((node) => this.#start(node)));
  }

  leader(): Promise<number> {
    return until('a DC', async () => (await this.#membership()).dc, limitMs);
  }

  async untilIdle(): Promise<void> {
    const isIdle = async () => {
      await sleep(pollMs);
      const { dc, online } = await this.#membership();
      if (dc === null || online.length < machines.length) return false;
      const { out } = await this.lab.try('in', dc, 'crmadmin', '--status', `node${dc}`, '--output-as=xml');
      return out.includes('state="S_IDLE"');
    };
    // The DC is also idle for a moment between two transitions.
    await until('all nodes to be online, and the DC idle', async () => (await isIdle()) && isIdle(), limitMs);
  }

  async startAll(): Promise<void> {
    await this.lab.run(
      'in',
      2,
      'crm_attribute',
      '--type',
      'rsc_defaults',
      '--name',
      'target-role',
      '--update',
      'Started',
    );
  }

  async gather(node: number): Promise<void> {
    const xml = preference('gather', 'r[0-9]+', node);
    await this.lab.run('in', 2, 'cibadmin', '--create', '--scope', 'constraints', '--xml-text', xml);
  }

  async endGathering(): Promise<void> {
    await this.lab.run('in', 2, 'cibadmin', '--delete', '--xml-text', '<rsc_location id="gather"/>');
  }

  protected async powerOn(): Promise<void> {
    for (const node of this.lab.machines.filter((each) => this.lab.pidOf(each) === null)) {
      await this.lab.run('boot', node);
      await this.#start(node);
    }
  }

  #cib(): string {
    const fencing = this.setup.hasBmcs ? 'bmc' : 'sbd';
    if (this.setup.resources === 'many') {
      const resources = dummyNames.map((name) => ocfResource(name, 'heartbeat', 'Dummy'));
      return cibOf({ fencing, resources, constraints: [], targetRole: 'Stopped' });
    }
    const record = this.lab.shared();
    return cibOf({
      fencing,
      resources: machines.map((node) => ocfResource(serviceOf(node), 'holdfast', 'patient', { record })),
      constraints: machines.map((node) => preference(`on-node${node}`, serviceOf(node), node)),
      targetRole: 'Started',
    });
  }

  async #start(node: number): Promise<void> {
    const sbd = this.setup.hasBmcs ? [] : ['sbd'];
    await this.lab.run('in', node, starter, this.packages, this.lab.path(node, ''), ...sbd);
  }

  async #membership(): Promise<ReturnType<typeof membershipIn>> {
    const { out } = await this.lab.try('in', 2, 'crm_mon', '--output-as=xml', '--exclude=all', '--include=dc,nodes');
    return membershipIn(out);
  }
}
