import t from 'tap';
import { finish, giveUp, newRequest } from '../../../src/core/lrm/request.js';
import type { Observation, ObservedState } from '../../../src/core/lrm/states.js';
import { isActive, isRunning, isStopped, stateAfter, transitions } from '../../../src/core/lrm/states.js';

const observations = Object.keys(transitions) as Observation[];

/** The states that can be reached from the first one. */
const states = new Set<ObservedState>(['unknown']);
for (const state of states) for (const observation of observations) states.add(stateAfter(state, observation));

/** Returns the observations after which some state that lacked the property has it. */
function leadingTo(
  holds: (local: { state: ObservedState }) => boolean,
  from = (state: ObservedState) => !holds({ state }),
) {
  return observations.filter((each) =>
    [...states].some((state) => from(state) && holds({ state: stateAfter(state, each) })),
  );
}

t.test('all ten states can be reached, and a probe leads out of each', async (t) => {
  t.equal(states.size, 10);
  for (const state of states) {
    t.ok(isRunning({ state: stateAfter(state, 'seen-running') }), `${state}, found running`);
    t.ok(isStopped({ state: stateAfter(state, 'seen-stopped') }), `${state}, found stopped`);
  }
});

t.test('only evidence makes a resource count as running, or an active one as stopped', async (t) => {
  t.same(leadingTo(isRunning), ['seen-running', 'seen-unready']);
  t.same(
    leadingTo(isStopped, (state) => isActive({ state })),
    ['seen-stopped', 'vanished', 'ended', 'start-refused'],
  );
});

t.test('a request that was given up is not finished by a later success', async (t) => {
  const request = newRequest(1);
  giveUp(request, 'stop-failed', 'first');
  giveUp(request, 'unanswered', 'second');
  finish(request);
  t.match(request, { phase: 'stop-failed', failure: 'first' });
});
