/** The commands for rules, groups and cluster options. */

import { type Command, Option } from 'commander';
import type { NodePriority } from '../../core/state/cluster-state.js';
import { splitList } from '../../core/state/settings.js';
import { type Change, segment } from '../kit/agent-client.js';
import {
  changing,
  common,
  type Finish,
  flag,
  parsePairs,
  parseUnset,
  run,
  severally,
  severalOptions,
  type UnsetArguments,
  withDigest,
  withUnset,
} from '../kit/command-line.js';
import { parseNodes } from '../kit/node-list.js';

interface GroupArguments extends UnsetArguments {
  readonly nodes?: unknown;
  readonly restricted?: boolean;
  readonly nofailback?: boolean;
  readonly comment?: string;
}

const nodesOption = (required: boolean): Option =>
  new Option('--nodes <node[:priority],...>', 'the nodes; those with a higher priority are preferred; may be repeated')
    .argParser((text, earlier: readonly NodePriority[] = []) => [...earlier, ...parseNodes(text)])
    .makeOptionMandatory(required);

function withGroupOptions(command: Command, adds: boolean): Command {
  return command
    .addOption(nodesOption(adds))
    .addOption(flag('restricted', 'never run the resources of this group on other nodes'))
    .addOption(flag('nofailback', 'do not fail back when a preferred node is available again'))
    .option('--comment <text>', 'a free-text comment');
}

function groupBody({ nodes, restricted, nofailback, comment }: GroupArguments): Readonly<Record<string, unknown>> {
  return { nodes, restricted, nofailback, comment };
}

export function addGroupCommands(program: Command, finish: Finish): void {
  program
    .command('groupconfig')
    .description('show the node groups')
    .action(async (_options, command) => finish(await (await import('./rules.js')).groups(common(command))));
  withGroupOptions(changing(program, 'groupadd <group>', 'add a node group'), true).action(
    async (name: string, given: GroupArguments, command: Command) => {
      const body = { name, ...groupBody(given) };
      finish(await run(command, { path: '/v1/groups', body, done: (group) => `added group ${group}` }));
    },
  );
  withUnset(
    withGroupOptions(withDigest(changing(program, 'groupset <group>', 'change a node group')), false),
    'a setting',
  ).action(async (name: string, given: GroupArguments, command: Command) => {
    const body = { ...groupBody(given), unset: parseUnset(given) };
    const path = `/v1/groups/${segment(name)}`;
    finish(await run(command, { path, body, done: (group) => `changed group ${group}` }));
  });
  changing(program, 'groupremove <group>', 'remove a node group').action(
    async (name: string, _options, command: Command) => {
      const path = `/v1/groups/${segment(name)}/remove`;
      finish(await run(command, { path, body: {}, done: (group) => `removed group ${group}` }));
    },
  );
}

interface RuleArguments extends UnsetArguments {
  readonly resources?: readonly string[];
  readonly nodes?: unknown;
  readonly strict?: boolean;
  readonly affinity?: string;
  readonly disable?: boolean;
  readonly comment?: string;
  readonly force?: boolean;
}

function withRuleOptions(command: Command): Command {
  return command
    .addOption(
      new Option('--resources <resource,...>', 'the resources that the rule applies to; may be repeated').argParser(
        (text, earlier: readonly string[] = []) => [...earlier, ...splitList(text)],
      ),
    )
    .addOption(nodesOption(false))
    .addOption(flag('strict', 'node-affinity: never run them on other nodes'))
    .addOption(
      new Option(
        '--affinity <affinity>',
        'positive: on the same node, or on the given nodes; negative: on different nodes, or not on the given nodes',
      ).choices(['positive', 'negative']),
    )
    .addOption(flag('disable', 'keep the rule, but do not apply it'))
    .option('--comment <text>', 'a free-text comment')
    .option('--force', 'accept the rule even if it cannot be applied, for example because it contradicts another');
}

function ruleBody(given: RuleArguments): Readonly<Record<string, unknown>> {
  const { resources, nodes, strict, affinity, disable, comment, force } = given;
  return { resources, nodes, strict, affinity, disabled: disable, comment, force };
}

export function addRuleCommands(program: Command, finish: Finish): void {
  const rules = program.command('rules').description('show or change the placement rules');
  for (const [name, description] of [
    ['list', 'list the rules, one per line'],
    ['config', 'show the rules with all their settings'],
  ] as const) {
    rules
      .command(`${name} [rule]`)
      .description(description)
      .addOption(new Option('--type <type>', 'only rules of this type').choices(['node-affinity', 'resource-affinity']))
      .option('--resource <resource>', 'only rules that apply to this resource')
      .action(async (id: string | undefined, filter, command: Command) => {
        finish(await (await import('./rules.js')).rules({ id, ...filter }, name === 'list', common(command)));
      });
  }
  withRuleOptions(changing(rules, 'add <type> <rule>', 'add a rule: node-affinity or resource-affinity')).action(
    async (type: string, id: string, given: RuleArguments, command: Command) => {
      const body = { type, id, ...ruleBody(given) };
      const change: Change = { path: '/v1/rules', body, done: (rule) => `added rule ${rule}` };
      finish(await run(command, change));
    },
  );
  withUnset(withRuleOptions(withDigest(changing(rules, 'set <type> <rule>', 'change a rule'))), 'a setting').action(
    async (type: string, id: string, given: RuleArguments, command: Command) => {
      const body = { type, ...ruleBody(given), unset: parseUnset(given) };
      const change: Change = { path: `/v1/rules/${segment(id)}`, body, done: (rule) => `changed rule ${rule}` };
      finish(await run(command, change));
    },
  );
  changing(rules, 'remove <rule>', 'remove a rule').action(async (id: string, _options, command: Command) => {
    const path = `/v1/rules/${segment(id)}/remove`;
    finish(await run(command, { path, body: {}, done: (rule) => `removed rule ${rule}` }));
  });
}

export function addOptionsCommand(program: Command, finish: Finish): void {
  changing(program, 'options [name=value...]', 'show or change the cluster options').action(
    async (pairs: readonly string[], _options, command: Command) => {
      const commands = await import('../cluster/options.js');
      if (pairs.length === 0) finish(await commands.options(common(command)));
      else {
        const body = commands.optionChanges(parsePairs('option', pairs));
        finish(await run(command, { path: '/v1/options', body, done: () => 'changed the cluster options' }));
      }
    },
  );
}

export function addBalance(program: Command, finish: Finish): void {
  severally(program, 'balance', 'rebalance the resources across the nodes, for example after one has returned')
    .option('--interrupt', 'also move resources that cannot migrate live')
    .action(async ({ interrupt }: { readonly interrupt?: boolean }, command: Command) => {
      const { balance } = await import('./balance.js');
      finish(await balance(interrupt === true, severalOptions(command)));
    });
}
