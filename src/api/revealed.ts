/**
 * Restores redacted parameter values in messages, for clients that may see them. The log and the status are readable by
 * all users, so drivers write `(password)` there for the value of the parameter `password`
 * (host/drivers/ocf/resource-agent.ts).
 */

import type { AgentControl, ResourceConfig } from '../control/control.js';
import { HoldfastError } from '../core/errors.js';
import type { Explanation } from '../core/explain/explanation.js';
import { probeLabel, probeNamed, publicProbe } from '../core/state/settings.js';
import type { Incident } from '../incidents/story.js';
import type { StatusReport } from '../status/report.js';

type Secrets = Pick<ResourceConfig, 'parameters' | 'probe'>;

/** Longer values would drown out the message. `holdfast config` shows them. */
const maxLength = 200;

/** Returns the message as its program wrote it, as far as that is known. */
export function revealed(text: string, { parameters, probe }: Secrets): string {
  const shown = publicProbe(probe);
  const [, ...words] = probe.startsWith('command:') ? probe.split(/\s+/) : [];
  const values = Object.entries({ ...parameters, ...(words.length === 0 ? {} : { argument: words.join(' ') }) });
  let full = shown === probe ? text : text.replaceAll(probeNamed(shown), () => probeNamed(probe));
  for (const [name, value] of values) {
    if (!full.includes(`(${name})`) || value.length > maxLength) continue;
    // The message may have named only a part of any other value.
    if (/^[^\s"'`;|&<>(),=]+$/.test(value)) full = full.replaceAll(`(${name})`, () => value);
    else full += `; ${name} is ${JSON.stringify(value)}`;
  }
  return full;
}

export function revealedStatus(report: StatusReport, control: AgentControl): StatusReport {
  const services = report.services.map((service) => {
    const { sid, detail } = service;
    // The message is about the old values, which the configuration no longer has.
    if (service.hasPendingChange) return service;
    return hidesAny(detail) ? { ...service, detail: revealed(detail, control.resource(sid)) } : service;
  });
  return { ...report, services };
}

export function revealedExplanation(explanation: Explanation, control: AgentControl): Explanation {
  const { sid, sentences } = explanation;
  if (!sentences.some(hidesAny)) return explanation;
  const secrets = control.resource(sid);
  return { ...explanation, sentences: sentences.map((sentence) => revealed(sentence, secrets)) };
}

export function revealedIncident(incident: Incident, control: AgentControl): Incident {
  const { title, steps, resources } = incident;
  // The longest name comes first, because `ocf:db` is a prefix of `ocf:db2`.
  const names = [...resources].sort((x, y) => y.length - x.length);
  const reveal = (text: string): string => {
    const sid = hidesAny(text) ? names.find((each) => text.includes(each)) : undefined;
    return sid === undefined ? text : revealedMessage(text, sid, control);
  };
  return { ...incident, title: reveal(title), steps: steps.map((step) => ({ ...step, text: reveal(step.text) })) };
}

/** Returns an error message for a client that may change the resource. It is never logged. */
export function revealedMessage(message: string, sid: string, control: AgentControl): string {
  if (!hidesAny(message)) return message;
  try {
    return revealed(message, control.resource(sid));
  } catch (error) {
    // It was removed, or never added.
    if (error instanceof HoldfastError) return message;
    throw error;
  }
}

function hidesAny(text: string | null): text is string {
  return text !== null && (/\(\w+\)/.test(text) || text.includes(probeLabel));
}
