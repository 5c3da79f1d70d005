import t from 'tap';
import { operate } from '../../src/agent/effects.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { emptyState } from '../../src/core/state/cluster-state.js';
import type { ResourceDriver } from '../../src/ports/resource-driver.js';
import { add } from '../fixtures/core/add-resource.js';
import { nodeUp, serviceState } from '../fixtures/core/service-commands.js';

t.test('only the owner according to the log may change the definition of a resource', async (t) => {
  const state = emptyState();
  apply(state, nodeUp(1), 1);
  apply(state, add('vm:1'), 2);
  apply(state, serviceState(state, 'vm:1', 'started', 1), 3);
  const service = state.services['vm:1'];
  if (service === undefined) throw new Error('vm:1 was not added');
  const driver: ResourceDriver = {
    type: 'vm',
    validate: async () => undefined,
    monitorIntervalMs: async () => 10_000,
    run: async () => ({ outcome: 'stopped', detail: '', durationMs: 0, definition: 'local' }),
  };
  const stop = { type: 'operate', operationId: 1, operation: 'stop', service } as const;
  const effect = { ...stop, timeoutMs: 0, targetId: null, isToResume: false };
  const definitionIf = async (isElsewhere: boolean) =>
    (
      await operate(
        new Map([['vm', driver]]),
        effect,
        { ...service, place: isElsewhere ? 'elsewhere' : 'here' },
        { site: { nodeId: 1, node: 'node1' } },
      )
    ).definition;
  t.equal(await definitionIf(false), 'local');
  t.equal(await definitionIf(true), undefined);
});
