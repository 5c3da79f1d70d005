/** The DRBD resources of this host, from its configuration and from what the kernel uses. */

import { type Problem, problem } from '../../core/problem.js';
import { type DrbdResource, drbdPathOf } from '../../ports/drbd.js';
import {
  minorOf,
  notUnderstood,
  optionOf,
  parseSections,
  type Section,
  sectionsOf,
  settingOf,
  volumesOf,
} from './config.js';
import { fencePeerHandler, flawOf, hazardOf, linstorCommand, type Scopes } from './requirements.js';

/**
 * Without `--dry-run`, drbdadm fails while the replication address is missing, as it is when a direct cable has lost its
 * carrier. With both options it also resolves what a host inherits from its resource, from `common` and from a template.
 */
export const dumpCommand = 'drbdadm --dry-run --verbose dump';
export const showCommand = 'drbdsetup show';

export type Settings = Omit<DrbdResource, 'state'> & {
  readonly minors: readonly number[];
  /** LINSTOR has generated its file, and would overwrite an edit. */
  readonly isOfLinstor: boolean;
};

/** The dump's only word on whether drbdadm acts on a resource here. Its name may be quoted. */
const heading = /^# resource "?(.+?)"? on (\S+): (not )?ignored, (not )?stacked$(\n# defined at \S*\/linstor\.d\/)?/gm;

/** Throws a HoldfastError if either output is not understood. */
export function parseSettings(dump: string, shown: string, isVersion9: boolean): Settings[] {
  const file = topOf(dump, dumpCommand, ['global', 'common', 'resource']);
  const [written, running] = [byName(file), byName(topOf(shown, showCommand, ['resource']))];
  const headings = new Map([...dump.matchAll(heading)].map(([, name, ...rest]) => [name, rest]));
  return [...new Set([...written.keys(), ...running.keys()])].flatMap((name): Settings | [] => {
    const [resource, up] = [written.get(name), running.get(name)];
    const [upHost] = sectionsOf(up, '_this_host');
    if (up !== undefined && upHost === undefined) throw notUnderstood(showCommand, `${name} lacks this host`);
    const [hostName, isHeeded, isPlain, linstorFile] = headings.get(name) ?? [];
    if (resource !== undefined && hostName === undefined) throw notUnderstood(dumpCommand, `${name} has no heading`);
    const hosts = sectionsOf(resource, 'on', 'floating');
    const host = isHeeded && isPlain ? ownSection(hosts, hostName ?? '', upHost, isVersion9) : undefined;
    // What drbdadm does not know may be primary all the same, and has to be demoted.
    const volumes = host === undefined ? sectionsOf(upHost, 'volume') : volumesOf(host);
    if (volumes.length === 0) return [];
    const minors = volumes.map((volume) => minorOf(volume, host === undefined ? showCommand : dumpCommand));
    const scopes: Scopes = {
      written: scopesOf(volumes, resource, host, file),
      // A volume without a disk has no disk options.
      running: scopesOf(
        sectionsOf(upHost, 'volume').filter((volume) => optionOf(volume, 'meta-disk') !== undefined),
        up,
      ),
    };
    const allowsTwo = scopes.written.every((each) => settingOf(each, 'net', 'allow-two-primaries') === 'yes');
    const isOfLinstor = linstorFile !== undefined;
    const subject = { name, isVersion9, isOfLinstor, scopes, hosts };
    return {
      name,
      minors,
      isOfLinstor,
      devices: [drbdPathOf(name), ...volumes.flatMap((volume, at) => pathsOf(name, volume, minors[at] ?? 0))],
      pair: hosts.map(addressOf).sort().join(' '),
      isShared: isVersion9,
      hasHandler: settingOf([resource], 'handlers', 'fence-peer') === fencePeerHandler,
      flaw: host === undefined ? ignored(name, hostName) : flawOf(subject),
      hazard: host === undefined ? null : hazardOf(subject),
      remarks: isVersion9 && !allowsTwo ? [cannotMigrate(name, isOfLinstor)] : [],
    };
  });
}

function topOf(text: string, source: string, kinds: readonly string[]): Section {
  const top = parseSections(text, source);
  const strange = top.sections.find(({ words: [kind = ''] }) => !kinds.includes(kind));
  if (strange !== undefined) throw notUnderstood(source, `at '${strange.words.join(' ')}'`);
  return top;
}

function byName(top: Section): Map<string, Section> {
  return new Map(sectionsOf(top, 'resource').map((each) => [each.words[1] ?? '', each]));
}

/** For a resource that drbdadm acts on. A floating host has no name, and shows by its address while it is up. */
function ownSection(
  hosts: readonly Section[],
  name: string,
  upHost: Section | undefined,
  isVersion9: boolean,
): Section {
  const named = (isSame: (other: string) => boolean) =>
    hosts.find(({ words: [kind, ...names] }) => kind === 'on' && names.some(isSame));
  const shortOf = (each: string) => each.toLowerCase().split('.')[0];
  const floating = hosts.filter(({ words: [kind] }) => kind === 'floating');
  const own =
    named((other) => other === name) ??
    // The drbdadm of DRBD 9 ignores case, and a domain that only one of the names has.
    (isVersion9 ? named((other) => shortOf(other) === shortOf(name)) : undefined) ??
    floating.find((each) => addressOf(each) === optionOf(upHost, 'address')?.at(-1)) ??
    floating[0];
  if (own === undefined) throw notUnderstood(dumpCommand, `no section names the host ${name}`);
  return own;
}

/** In DRBD 9, each connection may have options of its own. */
function scopesOf(volumes: readonly Section[], resource?: Section, host?: Section, file?: Section) {
  const connections = sectionsOf(resource, 'connection');
  return volumes.flatMap((volume) =>
    (connections.length > 0 ? connections : [undefined]).map((each) => [volume, each, host, resource, file]),
  );
}

function addressOf(host: Section): string {
  return (optionOf(host, 'address') ?? host.words).at(-1) ?? '';
}

/** The device, and the links that udev makes to it. */
function pathsOf(name: string, volume: Section, minor: number): string[] {
  const [device = ''] = optionOf(volume, 'device') ?? [];
  const [disk = ''] = optionOf(volume, 'disk') ?? [];
  return [
    `/dev/drbd${minor}`,
    `${drbdPathOf(name)}/${volume.words[1]}`,
    ...(device.startsWith('/dev/') ? [device] : []),
    ...(disk.startsWith('/dev/') ? [disk.replace('/dev/', '/dev/drbd/by-disk/')] : []),
  ];
}

/** drbdadm neither promotes such a resource nor runs its handler. @param hostName undefined if no file has the resource */
function ignored(name: string, hostName: string | undefined): Problem {
  if (hostName === undefined)
    return problem(`the DRBD resource ${name} is up, but drbdadm does not know it`, 'restore its file in /etc/drbd.d');
  return problem(
    `drbdadm ignores the DRBD resource ${name}, which has no section for the host name ${hostName}`,
    `call this host 'on ${hostName}' in its file on every node`,
  );
}

function cannotMigrate(name: string, isOfLinstor: boolean): Problem {
  const cause = `a live migration fails, because the DRBD resource ${name} allows only one primary`;
  const allow = isOfLinstor
    ? `run ${linstorCommand(name, 'net', 'allow-two-primaries', 'yes')}`
    : "set 'net { allow-two-primaries yes; }'";
  return problem(cause, `${allow}, or use 'holdfast relocate'`);
}
