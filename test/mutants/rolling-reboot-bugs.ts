/** Bugs in the rolling reboot: one for each thing that the fuzzer checks about a run. */

import type { Bug } from './plant.js';

const apply = 'src/core/state/apply/rolling-reboot.ts';
const phases = 'src/core/manager/rolling-reboot/phases.ts';
const turn = 'src/agent/rolling-reboot/turn.ts';
const verdict = 'src/status/verdicts/power-off.ts';

export const rollingRebootBugs: Readonly<Record<string, Bug>> = {
  'reboot-outruns-node': {
    flaw: 'The turn of a node is over once it has shut down, and nobody misses it.',
    file: phases,
    code: 'const waits = all.filter((wait) => wait !== null);',
    replacement:
      "const waits = all.filter((wait) => wait !== null).filter(() => round.nodeOf(nodeId)?.state === 'online');",
    also: {
      file: 'src/core/manager/rolling-reboot/waits.ts',
      code: 'return (isExcused ? null : absenceOf(nodeId, input, run)) ?? [];',
      replacement: 'return [] as Wait[];',
    },
  },
  'reboot-again-on-resume': {
    flaw: 'A resumption expects the present boot of a node that has rebooted during the pause.',
    file: apply,
    code: 'state.rollingReboot = { ...run, ...present, boots };',
    replacement: 'state.rollingReboot = { ...run, ...present };',
  },
  'reboot-ignores-pause': {
    flaw: 'A node continues its turn while the run is paused.',
    file: 'src/agent/rolling-reboot/reporter.ts',
    code: 'run === undefined || run.pause !== null ||',
    replacement: 'run === undefined ||',
  },
  'reboot-ignores-resources': {
    flaw: 'A node reboots without the verdict on a power-off, and so with a VM that has failed to leave.',
    file: turn,
    code: 'last = may ? (unmanagedGuests(context, status) ?? doubt()) : no;',
    replacement: 'last = unmanagedGuests(context, status) ?? doubt();',
  },
  'reboot-ignores-hooks': {
    flaw: 'The no of an ok-to-stop hook counts as a yes.',
    file: 'src/agent/rolling-reboot/ok-to-stop.ts',
    code: 'this.#answer = refusal === null ? yes :',
    replacement: 'this.#answer = refusal !== undefined ? yes :',
  },
  'reboot-ignores-quorum': {
    flaw: 'A node reboots although the other one needs its vote.',
    file: verdict,
    code: 'if (inNeed.length === 0) return null;',
    replacement: 'if (inNeed.length >= 0) return null;',
  },
  'reboot-restarts-unasked': {
    flaw: 'The check before a turn overlooks a VM that would be restarted.',
    file: turn,
    code: 'const restarts = restartsText(unaccepted);',
    replacement: 'const restarts = restartsText(new Map());',
  },
  'reboot-waits-for-ever': {
    flaw: 'A phase has no time limit.',
    file: phases,
    code: 'return phaseMs < limitMs ? [] :',
    replacement: 'return phaseMs >= 0 ? [] :',
  },
  'reboot-stays-paused': {
    flaw: 'A resumption leaves the run paused.',
    file: apply,
    code: '{ ...presentOf(state), pause: null, step };',
    replacement: '{ ...presentOf(state), step };',
  },
  'reboot-forgets-maintenance': {
    flaw: 'A cancelled run does not say that it leaves a node in maintenance.',
    file: apply,
    code: 'return { ...run, leftIds: [...run.leftIds, nodeId] };',
    replacement: 'return run;',
  },
  'reboot-forgets-cleanup': {
    flaw: 'A node that is down when the run ends never runs its after-run hooks.',
    file: apply,
    code: "(node.state === 'gone' ? [] : node.nodeId)",
    replacement: "(node.state !== 'online' ? [] : node.nodeId)",
  },
  'reboot-preview-misorders': {
    flaw: 'The nodes take their turns in another order than the preview has named.',
    file: 'src/core/explain/rolling-reboot.ts',
    code: "type: 'rolling-reboot-start',",
    replacement: "type: 'rolling-reboot-start', nodeIds: [...request.nodeIds].reverse(),",
  },
  'reboot-preview-omits-refill': {
    flaw: 'The preview lacks the moves that follow the last turn.',
    file: 'src/core/explain/rolling-reboot.ts',
    code: "if (activeReboot(forecast.state)?.phase === 'refilling') finished(forecast.settle());",
    replacement: '',
  },
};
