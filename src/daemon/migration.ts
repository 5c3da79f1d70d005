/** Tells the parts that set up and carry out live migrations what the agent knows of the cluster. */

import { isLive } from '../core/log/membership.js';
import type { LocalNode } from '../core/node/local-node.js';
import { migrateUriOf } from '../core/state/settings.js';
import type { Config } from '../host/config.js';
import { configuredNodes } from '../host/corosync/conf-watch.js';
import { HostMigrationLinks, type Surroundings } from '../host/migration/links.js';
import type { MigrationFacts } from '../host/migration/routes.js';
import type { CommandRunner } from '../host/os/process.js';
import type { Clock } from '../ports/clock.js';

export class Migration {
  readonly links: HostMigrationLinks;
  readonly #config: Pick<Config, 'migrateUri'>;
  readonly #node: () => LocalNode;
  readonly #clock: Clock;

  /** @param node is called only once the agent exists */
  constructor(config: Config, node: () => LocalNode, clock: Clock, run: CommandRunner, warn: (text: string) => void) {
    this.#config = config;
    this.#node = node;
    this.#clock = clock;
    const ownAddress = async () =>
      (await configuredNodes()).find(({ nodeId }) => nodeId === node().cluster?.selfId)?.addresses[0];
    this.links = new HostMigrationLinks({ ask: () => this.#surroundings(), ownAddress, run, warn });
  }

  readonly uri = (): string => migrateUriOf(this.#config.migrateUri, this.#node().log.committed.options);

  readonly facts = (): MigrationFacts => {
    const { log, cluster } = this.#node();
    const nodes = cluster?.electorate.nodes ?? [];
    const reportOf = (name: string) => {
      const nodeId = nodes.find((each) => each.name === name)?.nodeId ?? 0;
      return nodeId === cluster?.selfId ? cluster.heartbeats.report : cluster?.peers.get(nodeId)?.load;
    };
    const node = nodes.find(({ nodeId }) => nodeId === cluster?.selfId)?.name ?? 'this node';
    return { options: log.committed.options, node, reportOf, hasFailed: (uri) => this.links.hasFailed(uri) };
  };

  #surroundings(): Surroundings | null {
    const { log, cluster } = this.#node();
    if (cluster === null) return null;
    const { electorate, peers, selfId } = cluster;
    const others = electorate.nodes.flatMap(({ nodeId, name }) => {
      const peer = peers.get(nodeId);
      const isHeard = peer !== undefined && isLive(peer, selfId, this.#clock.bootMs());
      return nodeId === selfId ? [] : { nodeId, name, bootId: isHeard ? (peer.heartbeat?.bootId ?? null) : null };
    });
    const hasVms = Object.keys(log.committed.services).some((sid) => sid.startsWith('vm:'));
    return { ...this.facts(), configured: this.uri(), hasVms, others };
  }
}
