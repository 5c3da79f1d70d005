/** Checks the parameters of a hypervisor. No message repeats a value, which may be a secret in the wrong place. */

import { isIP } from 'node:net';
import { HoldfastError } from '../../../core/errors.js';
import { nearestName } from '../../../core/names.js';
import type { Parameters } from '../agents.js';

export interface ParameterRule {
  /** Follows "give". */
  readonly rule: string;
  /** Returns the value as it is stored; undefined if it is invalid. */
  readonly parse: (value: string) => string | undefined;
  readonly isOptional?: true;
}

export type ParameterRules = Readonly<Record<string, ParameterRule>>;

export function matching(pattern: RegExp, rule: string): ParameterRule {
  return { rule, parse: (value) => pattern.exec(value.trim())?.[0] };
}

/** A comma-separated list of what `parse` accepts. */
export function listOf({ rule, parse }: ParameterRule): ParameterRule {
  const parseAll = (value: string): string | undefined => {
    const items = value.split(',').map((item) => parse(item.trim()));
    return items.includes(undefined) ? undefined : [...new Set(items)].join(',');
  };
  return { rule: `${rule}, or several with commas between them`, parse: parseAll };
}

export const commonRules = {
  ip: listOf({
    rule: 'the address of a host',
    parse(value) {
      const address = value.replace(/^\[(.*)\]$/, '$1');
      return isIP(address) !== 0 || /^[a-z\d][a-z\d.-]*$/i.test(address) ? address : undefined;
    },
  }),
  ipport: {
    rule: 'a port number',
    parse: (value) => (/^[1-9]\d{0,4}$/.test(value) && Number(value) < 65_536 ? value : undefined),
    isOptional: true,
  },
  uuid: {
    rule: "the UUID of the node's VM, as in /sys/class/dmi/id/product_uuid there",
    parse: (value) => /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/.exec(value.trim().toLowerCase())?.[0],
  },
} as const satisfies ParameterRules;

/** Returns the parameters as they are stored. @throws HF_AGENT */
export function checked(agent: string, rules: ParameterRules, typed: Parameters): Parameters {
  const refuse = (sentence: string) => new HoldfastError('HF_AGENT', `${agent} ${sentence}`);
  const names = Object.keys(rules);
  const unknown = Object.keys(typed).find((name) => !names.includes(name));
  if (unknown !== undefined) {
    const near = nearestName(unknown, names);
    throw refuse(`has no parameter ${unknown}: ${near ? `did you mean ${near}?` : `it has ${names.join(', ')}`}`);
  }
  const entries = Object.entries(rules).flatMap(([name, { rule, parse, isOptional }]) => {
    const given = typed[name];
    if (given === undefined && isOptional) return [];
    if (given === undefined) throw refuse(`needs the parameter ${name}: give ${rule}`);
    const value = parse(given);
    if (value === undefined) throw refuse(`does not accept the value of ${name}: give ${rule}`);
    return [[name, value] as const];
  });
  return Object.fromEntries(entries);
}
