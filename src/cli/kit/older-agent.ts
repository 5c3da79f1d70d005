/**
 * Copes with a running agent that is older than this command, as it is between a package upgrade and the agent's restart.
 * Its answers are completed where that is possible. Everything else ends in one error that says to restart the agent.
 */

import type { Acts, Reads } from '../../api/answers.js';
import { packageVersion } from '../../api/version.js';
import type { DecisionAnswer } from '../../control/decision-search.js';
import type { CheckReport } from '../../control/resource-check.js';
import { HoldfastError } from '../../core/errors.js';
import type { Preview } from '../../core/explain/preview.js';
import type { Problem } from '../../core/problem.js';
import { problem } from '../../core/problem.js';
import { withMarkedRemedy } from '../../status/remedies.js';
import type { NodeStatus, ServiceStatus, StatusReport, Warning } from '../../status/report.js';

/** @param announced the value of the version header */
export function isOlderVersion(announced: unknown): boolean {
  // The first comparison by locale takes 10 ms.
  if (announced === packageVersion) return false;
  return typeof announced !== 'string' || announced.localeCompare(packageVersion, 'en', { numeric: true }) < 0;
}

/** @param consequence continues the sentence after "and" */
function olderAgentProblem(consequence: string): Problem {
  return problem(
    `the running agent is older than this command, and ${consequence}`,
    "restart it with 'systemctl restart holdfast'",
  );
}

export function olderAgentSentence(consequence: string): string {
  return olderAgentProblem(consequence).text;
}

export function unsupportedByAgent(): HoldfastError {
  return new HoldfastError('HF_CONFLICT', olderAgentSentence('does not support this'));
}

/** An older agent rejects a field that it does not know in the same way as a wrong value, so both causes are named. */
export function rejectedByAgent({ code, message }: HoldfastError): HoldfastError {
  return new HoldfastError(code, `${message}; ${olderAgentSentence('may not support this')}`);
}

/** What the current command has done with an older agent. One process runs one command at a time. */
export const olderAgentContact = { hasAnswered: false, hasCommitted: false };

/** Returns the error to report instead of a crash that followed an answer of an older agent; otherwise null. */
export function crashFromOlderAgent(): HoldfastError | null {
  if (!olderAgentContact.hasAnswered) return null;
  if (!olderAgentContact.hasCommitted) return unsupportedByAgent();
  const consequence = 'the change may have been made only in part, so check before you retry';
  return new HoldfastError('HF_OUTCOME_UNKNOWN', olderAgentSentence(consequence));
}

/** Stands in for a list that the agent does not report. It renders as empty, but JSON omits it: unknown is not "none". */
const unreported: readonly never[] = Object.freeze(Object.assign([], { toJSON: () => undefined }));

export function isReported(list: readonly unknown[]): boolean {
  return list !== unreported;
}

// Each default is true of an agent that lacks the field, or means "unknown".
const statusDefaults = {
  cutOff: null,
  pulseDisk: null,
  fenceDevices: [],
  losses: unreported,
  lostSupplies: unreported,
  incidents: unreported,
  mutedWarnings: [],
} satisfies Partial<StatusReport>;

const storeDefaults = { state: null, clusterId: null } satisfies Partial<StatusReport['store']>;

const nodeDefaults = {
  heardOnDiskOnly: false,
  power: null,
  staying: unreported,
  empty: null,
  otherGuests: null,
  quorumLeft: null,
} satisfies Partial<NodeStatus>;

const uncoded = { code: 'unknown', subjects: [] } as const;
const restartWarning: Warning = {
  ...uncoded,
  about: 'agent',
  level: 'warning',
  ...olderAgentProblem('may report less'),
};

function withDetailFields(service: ServiceStatus): ServiceStatus {
  const [, waitsFor] = /^waiting: (.*)/s.exec(service.detail ?? '') ?? [];
  return {
    ...service,
    ...(service.detail === 'being removed' && { isRemoving: true }),
    ...(service.detail?.startsWith('its health probe or start delay is pending') && { isWarmingUp: true }),
    ...(waitsFor && { waitsFor }),
  };
}

function completeStatus(report: StatusReport): StatusReport {
  // The texts of released agents no longer change, and their remedy follows the last colon.
  const warnings = report.warnings.map((warning) => ({ ...uncoded, ...withMarkedRemedy(warning.text), ...warning }));
  return {
    ...statusDefaults,
    ...report,
    store: { ...storeDefaults, ...report.store },
    nodes: report.nodes.map((node) => ({ ...nodeDefaults, ...node })),
    services: report.services.map(withDetailFields),
    warnings: [...warnings, restartWarning],
  };
}

function completeDecisions(answer: DecisionAnswer): DecisionAnswer {
  return { ...answer, decisions: answer.decisions.map((decision) => ({ ...decision, by: decision.by ?? null })) };
}

export function completePreview(preview: Preview): Preview {
  return { ...preview, staying: preview.staying ?? unreported };
}

type Completions<Answers> = { readonly [Path in keyof Answers]?: (answer: Answers[Path]) => Answers[Path] };

/** A field that is added to an answer needs a default here, unless its readers cope with its absence. */
export const readCompletions: Completions<Reads> = {
  '/v1/status': completeStatus,
  '/v1/decisions': completeDecisions,
};

export const actCompletions: Completions<Acts> = {
  '/v1/check': (report: CheckReport) => ({ ...report, warnings: report.warnings ?? unreported }),
};
