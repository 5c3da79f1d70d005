/**
 * Lets `holdfast doctor` check all hosts from one node. The agent there puts a request into its node report. Each other
 * agent then checks its own host, and keeps the findings in its report until the request is withdrawn. So nothing runs
 * and no findings are sent unless someone asks.
 */

import { protocolOf } from '../core/log/compatibility.js';
import { isLive, type Peer } from '../core/log/membership.js';
import type { ClusterPart } from '../core/node/local-node.js';
import type { HostAnswer, HostFinding, HostReport } from '../core/protocol/messages.js';
import { oldestVersion } from '../core/versions.js';
import type { Clock } from '../ports/clock.js';
import type { CheckedHost } from '../status/report.js';
import { hostLimits } from '../wire/codec.js';

export interface HostCheckPorts {
  readonly clock: Clock;
  /** Differs between the runs of an agent, so that no old answer is taken for a new one. */
  readonly incarnation: string;
  readonly watchdog: HostReport['watchdog'];
  /** Checks this host within `checkMs`. Rejects with an error whose message can follow "because". */
  readonly check: () => Promise<readonly HostFinding[]>;
}

/** The checks wait for libvirt, and for ssh to the other nodes. The socket keeps a request open for two minutes. */
export const checkMs = 110_000;
/** The request and the answer each travel with a heartbeat. */
export const answerMs = checkMs + 5_000;

export type Askable = Pick<ClusterPart, 'peers' | 'selfId'> & {
  readonly electorate: Pick<ClusterPart['electorate'], 'nodes'>;
};

/** An agent that is too old to take part counts as powered off. */
export function canAnswer(peer: Peer | undefined, selfId: number, nowMs: number): boolean {
  return peer?.heartbeat != null && isLive(peer, selfId, nowMs) && protocolOf(peer.heartbeat) >= oldestVersion;
}

interface Question {
  readonly id: string;
  readonly result: Promise<readonly CheckedHost[]>;
  readonly settle: (hosts: readonly CheckedHost[]) => void;
}

export class HostChecks {
  readonly #ports: HostCheckPorts;
  #cluster: Askable | null = null;
  #question: Question | null = null;
  #questions = 0;
  #answer: HostAnswer | undefined;
  #isChecking = false;
  #report: HostReport;

  constructor(ports: HostCheckPorts) {
    this.#ports = ports;
    const { watchdog } = ports;
    const fit = (text: string): string => text.slice(0, hostLimits.nameCharacters);
    this.#report = { watchdog: watchdog && { device: fit(watchdog.device), identity: fit(watchdog.identity) } };
  }

  /** Resolves with an entry for each other node, within `answerMs`. A concurrent call shares the result of the first. */
  ask(): Promise<readonly CheckedHost[]> {
    if (this.#question !== null) return this.#question.result;
    if (this.#cluster === null) return Promise.resolve([]);
    const id = `${this.#ports.incarnation}/${++this.#questions}`;
    let resolve: Question['settle'] = () => undefined;
    const result = new Promise<readonly CheckedHost[]>((done) => {
      resolve = done;
    });
    const settle: Question['settle'] = (hosts) => {
      cancel();
      this.#question = null;
      resolve(hosts);
    };
    const cancel = this.#ports.clock.after(answerMs, () => settle(this.#hosts(id)));
    this.#question = { id, result, settle };
    return result;
  }

  /** Follows the other nodes' reports. Returns this node's part, which is the same object until it changes. */
  advance(cluster: Askable): HostReport {
    this.#cluster = cluster;
    const hosts = this.#question && this.#hosts(this.#question.id);
    if (hosts?.every(({ state }) => state !== 'late')) this.#question?.settle(hosts);
    this.#serve(cluster);
    const [request, answer] = [this.#question?.id, this.#answer];
    if (request !== this.#report.request || answer !== this.#report.answer) {
      this.#report = { watchdog: this.#report.watchdog, ...(request && { request }), ...(answer && { answer }) };
    }
    return this.#report;
  }

  #hosts(id: string): CheckedHost[] {
    if (this.#cluster === null) return [];
    const { electorate, peers, selfId } = this.#cluster;
    return electorate.nodes.flatMap(({ nodeId, name: node }): CheckedHost | [] => {
      if (nodeId === selfId) return [];
      const peer = peers.get(nodeId);
      const answer = peer?.load?.host?.answer;
      if (answer?.requests.includes(id)) {
        const { findings, failure } = answer;
        return failure === undefined ? { node, state: 'checked', findings } : { node, state: 'failed', failure };
      }
      return { node, state: canAnswer(peer, selfId, this.#ports.clock.bootMs()) ? 'late' : 'unreachable' };
    });
  }

  /** A request that arrives during a check waits for the next one, so that it sees what was fixed just before it. */
  #serve({ peers, selfId }: Askable): void {
    const open = [...peers.values()].flatMap(({ nodeId, load }) =>
      nodeId === selfId ? [] : (load?.host?.request ?? []),
    );
    const isAnswered = (id: string): boolean => this.#answer?.requests.includes(id) === true;
    if (!open.some(isAnswered)) this.#answer = undefined;
    if (this.#isChecking || open.every(isAnswered)) return;
    this.#isChecking = true;
    this.#ports
      .check()
      .then(
        (findings) => ({ findings: withinLimits(findings) }),
        ({ message }: Error) => ({ findings: [], failure: message.slice(0, hostLimits.textCharacters) }),
      )
      .then((result) => {
        this.#answer = { requests: open, ...result };
        this.#isChecking = false;
      });
  }
}

const urgency: readonly string[] = ['problem', 'warning', 'good', 'note'];

/** Beyond the limits, the receivers would drop this node's heartbeats. Notes go first: each VM can have several. */
function withinLimits(findings: readonly HostFinding[]): HostFinding[] {
  const { findings: most, nameCharacters, textCharacters } = hostLimits;
  const kept = new Set(
    [...findings].sort((a, b) => urgency.indexOf(a.level) - urgency.indexOf(b.level)).slice(0, most),
  );
  return findings
    .filter((finding) => kept.has(finding))
    .map(({ check, level, text, remedy, missing, code, isMuted }) => ({
      check: check.slice(0, nameCharacters),
      level,
      text: text.slice(0, textCharacters),
      remedy: remedy?.slice(0, textCharacters) ?? null,
      ...(missing && { missing: missing.slice(0, nameCharacters) }),
      ...(code && { code: code.slice(0, nameCharacters) }),
      ...(isMuted && { isMuted }),
    }));
}
