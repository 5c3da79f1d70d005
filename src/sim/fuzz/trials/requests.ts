/**
 * The request that a trial makes for each kind of change. The table has a row for each change that the status socket
 * accepts, so a new one does not compile until its preview is tried.
 */

import type { ChangePath } from '../../../control/changes/table.js';
import type { Goal } from '../../../status/verdicts/wait.js';

/** What a trial has picked in the settled cluster. */
export interface Picks {
  readonly sid: string;
  readonly otherSid: string;
  readonly node: string;
  /** Picks one of several forms of a request. 0 is the plainest. */
  readonly variant: number;
}

export interface Request {
  readonly name?: string;
  readonly body?: object;
  /** What `--wait` waits for. Absent if the command has no such wait. */
  readonly goal?: Goal;
  /** These are made first, so that there is something to change. */
  readonly before?: readonly (readonly [ChangePath, Request])[];
}

const requested: Goal = { kind: 'requested' };

function oneOf<Item>({ variant }: Picks, first: Item, ...others: readonly Item[]): Item {
  return [first, ...others][variant % (others.length + 1)] ?? first;
}

function after(picks: Picks, ...paths: readonly ChangePath[]): Pick<Request, 'before'> {
  return { before: paths.map((path) => [path, requests[path](picks)]) };
}

const set = ({ sid }: Picks, body: object) => ['/v1/resources/{sid}', { name: sid, body }] as const;
const ofResource = ({ sid }: Picks): Request => ({ name: sid, goal: requested });
const move = ({ sid, node }: Picks): Request => ({ name: sid, body: { node }, goal: { kind: 'moved', node } });
const acceptance = ({ sid, node }: Picks): Request => ({ name: sid, body: { node, confirmed: true } });
const maintenance = ({ node }: Picks, enabled: boolean): Request => ({ name: node, body: { enabled } });
const withProbe = (picks: Picks) => set(picks, { probe: 'tcp:192.0.2.1:1' });
const withGroup = (picks: Picks) => ['/v1/groups', requests['/v1/groups'](picks)] as const;

export const requests: Readonly<Record<ChangePath, (picks: Picks) => Request>> = {
  '/v1/resources': ({ sid }) => ({ body: { sid: 'vm:790', memoryMiB: 32_768, after: [sid] }, goal: requested }),
  '/v1/resources/{sid}': (picks) => {
    const ignored = set(picks, { state: 'ignored' });
    return {
      name: picks.sid,
      ...oneOf<Request>(
        picks,
        { body: { state: 'ignored' } },
        { body: { state: 'stopped' }, before: [ignored] },
        { body: { state: 'started' }, before: [ignored] },
        { body: { parameters: { size: '2' } } },
        { body: { requires: [picks.otherSid] } },
        { body: { priority: 5 } },
        { body: { group: 'trial' }, before: [withGroup(picks)] },
      ),
    };
  },
  '/v1/resources/{sid}/remove': ({ sid }) => ({ name: sid, body: { purge: true }, goal: { kind: 'removed' } }),
  '/v1/resources/{sid}/enable': ofResource,
  '/v1/resources/{sid}/disable': ofResource,
  '/v1/resources/{sid}/retry': ({ sid }) => ({ name: sid }),
  '/v1/resources/{sid}/stop': ofResource,
  '/v1/resources/{sid}/restart': ofResource,
  '/v1/resources/{sid}/pause-probe': (picks) => ({
    name: picks.sid,
    body: { untilMs: Date.UTC(2_100, 0) },
    before: [withProbe(picks)],
  }),
  '/v1/resources/{sid}/resume-probe': (picks) => ({
    name: picks.sid,
    ...after(picks, '/v1/resources/{sid}/pause-probe'),
  }),
  '/v1/resources/{sid}/migrate': move,
  '/v1/resources/{sid}/cancel': ({ sid }) => ({ name: sid }),
  '/v1/resources/{sid}/relocate': move,
  '/v1/resources/{sid}/accept-replica': acceptance,
  '/v1/resources/{sid}/accept-data': acceptance,
  '/v1/resources/{sid}/accept-older': ({ sid }) => ({ name: sid, body: { confirmed: true } }),
  '/v1/groups': ({ node }) => ({ body: { name: 'trial', nodes: [{ name: node, priority: 0 }] } }),
  '/v1/groups/{group}': (picks) => ({
    name: 'trial',
    body: oneOf<object>(picks, { restricted: true }, { nofailback: true }),
    before: [withGroup(picks), set(picks, { group: 'trial' })],
  }),
  '/v1/groups/{group}/remove': (picks) => ({ name: 'trial', ...after(picks, '/v1/groups') }),
  '/v1/rules': (picks) => ({
    body: {
      id: 'pin',
      ...oneOf<object>(
        picks,
        { type: 'node-affinity', resources: [picks.sid], nodes: [{ name: picks.node }], strict: true },
        { type: 'resource-affinity', resources: [picks.sid, picks.otherSid], affinity: 'positive' },
        { type: 'resource-affinity', resources: [picks.sid, picks.otherSid], affinity: 'negative' },
      ),
    },
  }),
  '/v1/rules/{rule}': (picks) => ({ name: 'pin', body: { affinity: 'negative' }, ...after(picks, '/v1/rules') }),
  '/v1/rules/{rule}/remove': (picks) => ({ name: 'pin', ...after(picks, '/v1/rules') }),
  '/v1/options': (picks) => ({
    body: oneOf<object>(picks, { overcommit: true }, { overcommit: false }, { maxWorkers: 1 }, { scheduler: 'static' }),
  }),
  '/v1/notifications': () => ({ body: { command: ['/bin/true'] } }),
  '/v1/warnings/mute': ({ sid }) => ({ body: { code: 'no-failover-target', subjects: [sid] } }),
  '/v1/warnings/unmute': (picks) => ({ body: { code: 'no-failover-target' }, ...after(picks, '/v1/warnings/mute') }),
  '/v1/nodes/{node}/maintenance': (picks) =>
    oneOf(picks, maintenance(picks, true), maintenance(picks, true), {
      ...maintenance(picks, false),
      before: [['/v1/nodes/{node}/maintenance', maintenance(picks, true)]],
    }),
  '/v1/nodes/{node}/confirm-off': ({ node }) => ({ name: node, body: { confirmed: true } }),
  '/v1/fence-devices': ({ node }) => ({ body: { node, level: 9, agent: 'fence_ipmilan', parameters: { ip: 'liar' } } }),
  '/v1/fence-devices/{device}': ({ node }) => ({ name: `${node}/1`, body: { level: 8 } }),
  '/v1/fence-devices/{device}/remove': ({ node }) => ({ name: `${node}/1` }),
  '/v1/nodes/{node}/fence-validation': (picks) => ({
    name: picks.node,
    body: { level: 2 },
    before: [['/v1/nodes/{node}/maintenance', maintenance(picks, true)]],
  }),
  '/v1/disarm': (picks) => ({ body: { mode: oneOf(picks, 'freeze', 'ignore') } }),
  '/v1/arm': (picks) =>
    picks.variant % 4 < 2 ? after(picks, '/v1/disarm') : after(picks, '/v1/disarm', '/v1/nodes/{node}/maintenance'),
  '/v1/cluster/shutdown': () => ({}),
  '/v1/cluster/start': (picks) => after(picks, '/v1/cluster/shutdown'),
  // rolling-reboot.ts starts a run before the last three.
  '/v1/cluster/reboot': (picks) => ({
    body: oneOf<object>(
      picks,
      { allowRestart: 'all' },
      {},
      { allowRestart: 'all', nodes: [picks.node] },
      { allowRestart: 'all', ifNeeded: true },
      { allowRestart: 'all' },
    ),
  }),
  '/v1/cluster/reboot/pause': () => ({}),
  '/v1/cluster/reboot/resume': () => ({}),
  '/v1/cluster/reboot/cancel': () => ({}),
  '/v1/force-quorum': () => ({ body: { off: [] } }),
  '/v1/upgrade/finish': () => ({}),
};
