/** The commands that make the same changes as the page. */

import type { ResourceOptions, RuleOptions } from '../../control/changes/bodies.js';
import type { Mutation } from '../../control/changes/table.js';
import { containsSecret, isSecret } from '../../core/secrets.js';
import { publicProbe, showOption, showValue } from '../../core/state/settings.js';
import { shellQuoted } from '../../core/text.js';
import { nodesText } from '../../status/policies.js';
import { optionRows } from '../entered-options.js';
import { settingRows } from '../entered-settings.js';

/** The words before the name of what is changed, the name, and those after it. */
type Command = readonly [verb: string, name: string, ...rest: string[]];

/** Returns one line for each command. Those that differ only in their resource become one. */
export function commandsOf(mutations: readonly Mutation[]): string[] {
  const joined = new Map<string, { readonly command: Command; readonly names: string[] }>();
  for (const command of mutations.map(commandOf)) {
    if (command === null) continue;
    const [verb, name, ...rest] = command;
    const key = JSON.stringify(verb === 'add' ? command : [verb, rest]);
    joined.set(key, { command, names: [...(joined.get(key)?.names ?? []), ...(name === '' ? [] : [name])] });
  }
  return [...joined.values()].map(({ command: [verb, , ...rest], names }) =>
    ['holdfast', verb, ...[...names, ...rest].map(shellQuoted)].join(' '),
  );
}

function commandOf({ path, name, body }: Mutation): Command | null {
  switch (path) {
    case '/v1/resources': {
      const { sid, node, source, fix } = body;
      return ['add', sid, ...flags({ source, node, fix }), ...resourceWords(body)];
    }
    case '/v1/resources/{sid}':
      return ['set', name, ...resourceWords(body), ...unsetWords(body.unset)];
    case '/v1/resources/{sid}/remove':
      return ['remove', name, ...flags({ purge: body.purge || undefined })];
    case '/v1/resources/{sid}/stop':
      return ['stop', name, ...flags({ within: body.timeoutS })];
    case '/v1/resources/{sid}/restart':
    case '/v1/resources/{sid}/retry':
    case '/v1/resources/{sid}/cancel':
      return [lastPartOf(path), name];
    case '/v1/resources/{sid}/migrate':
    case '/v1/resources/{sid}/relocate':
      return [lastPartOf(path), name, body.node];
    case '/v1/nodes/{node}/maintenance':
      return [`maintenance ${body.enabled ? 'enable' : 'disable'}`, name];
    case '/v1/cluster/reboot': {
      const { nodes, ifNeeded, allowRestart, stopUnmanaged } = body;
      const accepted = flags({ 'allow-restart': allowRestart.length === 0 ? undefined : allowRestart });
      const switches = [ifNeeded ? '--if-needed' : [], stopUnmanaged ? '--stop-unmanaged' : []].flat();
      return ['cluster reboot', '', ...nodes, ...switches, ...accepted];
    }
    case '/v1/cluster/reboot/pause':
    case '/v1/cluster/reboot/cancel':
      return ['cluster reboot', '', `--${lastPartOf(path)}`];
    case '/v1/cluster/reboot/resume':
      return ['cluster reboot', '', '--resume', ...(body.skip ? ['--skip'] : [])];
    case '/v1/groups':
    case '/v1/groups/{group}': {
      const { nodes, restricted, nofailback, comment } = body;
      const words = flags({ nodes: nodes && nodesText(nodes), restricted, nofailback, comment });
      return 'name' in body
        ? ['groupadd', body.name, ...words]
        : ['groupset', name, ...words, ...unsetWords(body.unset)];
    }
    case '/v1/groups/{group}/remove':
      return ['groupremove', name];
    case '/v1/rules':
      return [`rules add ${body.type}`, body.id, ...ruleWords(body)];
    case '/v1/rules/{rule}':
      return [`rules set ${body.type ?? 'TYPE'}`, name, ...ruleWords(body), ...unsetWords(body.unset)];
    case '/v1/rules/{rule}/remove':
      return ['rules remove', name];
    case '/v1/warnings/mute':
    case '/v1/warnings/unmute':
      return [lastPartOf(path), body.code, ...body.subjects];
    case '/v1/options':
      return [
        'options',
        '',
        ...optionRows.flatMap(([option, row]) => {
          const value = body[option];
          if (value === undefined) return [];
          return `${row.pveName}=${showOption(row, typeof value === 'number' ? value / (row.unit ?? 1) : value)}`;
        }),
      ];
    default:
      return null;
  }
}

function lastPartOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

type Value = Parameters<typeof showValue>[0];

function flags(given: Readonly<Record<string, Value | undefined>>): string[] {
  return Object.entries(given).flatMap(([flag, value]) => {
    if (value === undefined) return [];
    const text = showValue(value);
    // A separate word could be taken for another option, or for the next argument.
    return typeof value === 'boolean' || text.startsWith('-') ? [`--${flag}=${text}`] : [`--${flag}`, text];
  });
}

/** A password must neither be on the screen nor get into a shell's history. */
function resourceWords(options: ResourceOptions): string[] {
  const { agent, state, parameters = {}, probe = '' } = options;
  const settings = Object.fromEntries(settingRows.map(([name, { flag }]) => [flag, options[name]]));
  const hidesProbe = containsSecret(probe) || publicProbe(probe) !== probe;
  return [
    ...flags({ agent, state, ...settings, ...(hidesProbe && { probe: 'PROBE' }) }),
    ...Object.entries(parameters).flatMap(([name, value]) =>
      isSecret(name, value) ? ['--from', `${name}=FILE`] : ['--param', `${name}=${value}`],
    ),
  ];
}

function ruleWords({
  resources,
  nodes,
  affinity,
  strict,
  disabled,
  comment,
  force,
}: RuleOptions & { readonly force?: boolean }): string[] {
  const words = flags({ resources, nodes: nodes && nodesText(nodes), affinity, strict, disable: disabled, comment });
  return force ? [...words, '--force'] : words;
}

function unsetWords(names: readonly string[]): string[] {
  return names.flatMap((name) => ['--unset', name]);
}
