/** Says how to go on with a name that Holdfast cannot use. */

import { bareNamePattern, isIdentifier, sidPattern, typeOf } from '../core/names.js';
import { shellQuoted } from '../core/text.js';

export type NamedThing = 'resource' | 'group' | 'rule' | 'node';

const maxNameLength = 64;
/** A command with a longer name would bury the error. No file name, and so no name of a VM, is longer. */
const maxQuotedLength = 255;

const listings: Readonly<Record<NamedThing, string>> = {
  resource: "'holdfast config' lists all resources",
  group: "'holdfast groupconfig' lists all groups",
  rule: "'holdfast rules list' lists all rules",
  node: "'holdfast status' lists all nodes",
};

/** The remedy if the name was meant to refer to something that exists. */
export function remedyForReference(thing: NamedThing): string {
  return listings[thing];
}

/** The remedy if the name was meant for something new. */
export function remedyForNewName(thing: NamedThing, name: string): string {
  if (thing === 'node') return listings.node;
  if (thing === 'resource') return remedyForSid(name);
  const plain = plainName(name) || thing;
  const usable = isIdentifier(plain) ? plain : `${thing}-${plain}`.slice(0, maxNameLength);
  // Such as `constructor`, which follows the rule about characters.
  return `${name in {} ? 'this name is reserved, so ' : ''}use a name such as ${usable}`;
}

/** The remedy for the name of a new node or cluster, which corosync.conf and the log both have to accept. */
export function remedyForCorosyncName(name: string, example: string): string {
  return `use a name such as ${plainName(name).replace(/[_.-]+$/, '') || example}`;
}

function remedyForSid(sid: string): string {
  const type = typeOf(sid).trim().toLowerCase();
  const name = sid.slice(sid.indexOf(':') + 1);
  const usable = bareNamePattern.test(name) ? name : plainName(name) || `${type}1`;
  const suggested = `${type}:${usable}`;
  if (!sidPattern.test(suggested) || name === '')
    return "begin with the type, such as vm: or ocf:, and see 'holdfast guests' for the names of VMs and containers";
  if (usable === name.trim()) return `write ${suggested}`;
  // The name of a unit may differ from that of its resource. That of a guest may not.
  if (type === 'unit') return `add it as ${suggested} with the parameter unit=${argumentFor(name)}`;
  if (type === 'ct' || type === 'compose') return `rename it, for example to ${usable.toLowerCase()}`;
  if (type !== 'vm') return `use a name such as ${suggested}`;
  const option = name.startsWith('-') ? '-- ' : '';
  return `shut the VM down, run "virsh domrename ${option}${argumentFor(name)} ${usable}" on its node, and add it as ${suggested}`;
}

/** Drops accents, and puts one hyphen in place of other characters. Empty if nothing is left. */
function plainName(name: string): string {
  return name
    .slice(0, maxQuotedLength)
    .normalize('NFKD')
    .replace(/\p{M}/gu, '')
    .split(/[^\w.]+/)
    .join('-')
    .replace(/^[_.-]+/, '')
    .slice(0, maxNameLength)
    .replace(/-$/, '');
}

function argumentFor(name: string): string {
  return name.length > maxQuotedLength || /\p{C}/u.test(name) ? 'NAME' : shellQuoted(name);
}
