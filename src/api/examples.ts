/** Request bodies for the OpenAPI document. A cluster of node1, node2 and node3 accepts them in this order. */

import type { ChangePath } from '../control/changes/table.js';
import type { Acts } from './answers.js';

const configuration = {
  format: 1,
  options: { max_workers: 2 },
  rules: { home: { type: 'node-affinity', resources: ['ocf:web'], nodes: ['node1:2', 'node2'] } },
  resources: { 'ocf:web': { agent: 'Dummy', comment: 'the shop', 'max-restart': 2 } },
};

export const examples: Readonly<Partial<Record<ChangePath | keyof Acts, object>>> = {
  '/v1/resources': { sid: 'ocf:web', agent: 'Dummy', maxRestart: 2 },
  '/v1/resources/{sid}': { comment: 'the shop', unset: ['max-restart'] },
  '/v1/resources/{sid}/relocate': { node: 'node2' },
  '/v1/resources/{sid}/stop': { timeoutS: 60 },
  '/v1/groups': { name: 'front', nodes: [{ name: 'node1', priority: 2 }, { name: 'node2' }] },
  '/v1/rules': { id: 'home', type: 'node-affinity', resources: ['ocf:web'], nodes: [{ name: 'node1' }] },
  '/v1/options': { maxWorkers: 2 },
  '/v1/warnings/mute': { code: 'no-failover-target', subjects: ['ocf:web'] },
  '/v1/nodes/{node}/maintenance': { enabled: true },
  '/v1/check': { sid: 'ocf:web' },
  '/v1/preview': { changes: [{ path: '/v1/resources/ocf:web/enable', body: {} }] },
  '/v1/changes': { changes: [{ path: '/v1/resources/ocf:web/enable', body: {} }] },
  '/v1/configuration/preview': { configuration },
  '/v1/configuration/apply': { configuration },
  '/v1/disarm': { mode: 'freeze' },
};
