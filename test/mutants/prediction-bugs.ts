/** Bugs in what Holdfast says about the future. The trials of the fuzzer must find each of them. */

import type { Bug } from './plant.js';

export const predictionBugs: Readonly<Record<string, Bug>> = {
  'preview-ignores-hosts': {
    flaw: 'A dry run promises a live migration that the host has said it refuses.',
    file: 'src/core/explain/forecast.ts',
    code: 'predicted].find((each) => each.sid === sid && isForTarget(each));',
    replacement: 'predicted].find(() => false);',
  },
  'preview-lists-bystanders': {
    flaw: 'A dry run lists what would happen without the change, and a wait follows that.',
    file: 'src/core/explain/forecast.ts',
    code: 'if (route?.hows !== other?.hows) return move;',
    replacement: 'if (route !== undefined) return move;',
  },
  'forecast-ignores-memory': {
    flaw: 'The forecast of a failover does not know how much memory the nodes have.',
    file: 'src/core/explain/loss.ts',
    code: 'new Forecast({ ...present, members, unheard });',
    replacement:
      'new Forecast({ ...present, members, unheard, state: { ...present.state, options: { ...present.state.options, overcommit: true } } });',
  },
  'forecast-too-early': {
    flaw: 'The verdict announces a failover 8 s before the node is fenced.',
    file: 'src/status/verdicts/failure.ts',
    code: 'const fenceMs = fenceMsOf(node);',
    replacement: 'const fenceMs = fenceMsOf(node) === null ? null : (fenceMsOf(node) ?? 0) - 8_000;',
  },
  'power-off-ignores-replicas': {
    flaw: 'A node with the only current DRBD replica is said to be safe to power off.',
    file: 'src/status/verdicts/power-off.ts',
    code: 'if (needed !== null) return needed;',
    replacement: '',
  },
  'power-off-ignores-quorum': {
    flaw: 'A node whose vote the others need is said to be safe to power off.',
    file: 'src/status/verdicts/power-off.ts',
    code: "if (quorumLeft === 'spare' || others.length === 0) return yes;",
    replacement: 'if (others.length >= 0) return yes;',
  },
  'wait-ignores-probe': {
    flaw: 'A wait succeeds before the health probe has.',
    file: 'src/status/verdicts/wait.ts',
    code: 'const runs = isReady(service) &&',
    replacement: "const runs = state === 'started' && service.running &&",
  },
};
