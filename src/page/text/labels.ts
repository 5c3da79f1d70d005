/** The labels of events on a node's timeline. */

/** Each has a short form for where the timeline is crowded. */
const forms = {
  networkCut: ['network cut', 'cut'],
  networkDown: ['network down', 'no network'],
  networkBack: ['network back', 'back'],
  noHeartbeat: ['no heartbeat', 'silent'],
  corosyncStopped: ['corosync stopped', 'stopped'],
  agentStopped: ['agent stopped', 'stopped'],
  notRenewed: ['not renewed', 'no lease'],
  unreachable: ['unreachable', 'lost'],
  powerCut: ['power cut', 'cut'],
  watchdogReset: ['reset by its watchdog', 'watchdog'],
  selfFenced: ['lease expired: reset', 'reset'],
  withdrawn: ['resources stopped', 'stopped'],
  shutDown: ['shut down', 'down'],
  fenced: ['declared fenced', 'fenced'],
  fencedByDevice: ['fenced by its device', 'fenced'],
  provedOff: ['proved to be off', 'off'],
  poweringOff: ['powering off', 'off'],
  poweringOn: ['powering on', 'on'],
  deviceSilent: ['its device is silent', 'silent'],
} as const;

export function label(event: keyof typeof forms): string {
  return forms[event][0];
}

const shortForms = new Map<string, string>(Object.values(forms));

export function shortLabel(text: string): string {
  return shortForms.get(text) ?? text;
}
