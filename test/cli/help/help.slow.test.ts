/** The help: its size, its examples, and the values that it lists. */

import { readdirSync, readFileSync } from 'node:fs';
import t from 'tap';
import { examples } from '../../../src/cli/help/examples.js';
import { background, exitCodeItems, optionTopics } from '../../../src/cli/help/sections.js';
import { resourceTypes } from '../../../src/cli/help/values.js';
import { pathOf } from '../../../src/cli/kit/command-line.js';
import { exitCodes } from '../../../src/cli/kit/output.js';
import { serviceStates } from '../../../src/core/state/service-states.js';
import { type ClusterOption, clusterOptions, resourceSettings } from '../../../src/core/state/settings.js';
import { parseOption } from '../../../src/proxmox/formats/datacenter.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import { declaredCommands, examplesIn, helpOf, parse } from '../../fixtures/help.js';

const commands = await declaredCommands();
const helps = new Map<string, string>();
for (const command of commands) helps.set(pathOf(command), await helpOf(command));

/** Returns the item of a command's help that begins with this term, on one line. */
function itemOf(path: string, term: string): string {
  const items = (helps.get(path) ?? '').split(/\n(?! {3})/).map((item) => `${item.replace(/\s+/g, ' ')} `);
  return items.find((item) => item.startsWith(` ${term} `))?.trim() ?? '';
}

const listedIn = (item: string): string[] => /one of:? ([^;]*)/.exec(item)?.[1]?.split(', ') ?? [];

t.test('the bare command fits on one screen, and lists commands that exist', async (t) => {
  const [bare, asked] = [await runHoldfast([]), await runHoldfast(['--help'])];
  t.same([bare.exitCode, bare.stdout, asked.exitCode], [2, '', 0]);
  t.ok(bare.stderr.startsWith(asked.stdout));
  // The last one is for the prompt.
  const lines = bare.stderr.split('\n');
  t.ok(lines.length <= 24, `${lines.length} lines`);
  t.same(
    lines.filter((line) => line.length > 80),
    [],
  );
  for (const [, words = ''] of asked.stdout.matchAll(/^ {2}([a-z|]+(?: [a-z|]+)?)/gm)) {
    const before = words.split(' ');
    for (const last of before.pop()?.split('|') ?? [])
      t.match(await runHoldfast(['help', ...before, last]), { exitCode: 0 }, words);
  }
});

t.test('help --all has every command with its real usage, and every exit code', async (t) => {
  const { stdout } = await runHoldfast(['help', '--all']);
  const names = commands.map(pathOf).filter((path) => !path.includes(' ') && path !== 'help');
  t.same(
    names.filter((name) => !new RegExp(`^ {2}${name}[ |\n]`, 'm').test(stdout)),
    [],
  );
  t.match(stdout, 'migrate <resource...> <node>');
  t.same(
    exitCodeItems.map(([code]) => Number(code)),
    Object.values(exitCodes),
  );
  t.match((await runHoldfast(['--help'], 'ha-manager')).stdout, /migrate <resource> <node>.*crm-command/s);
});

for (const name of ['holdfast', 'ha-manager']) {
  t.test(`each help of ${name} begins with examples that the parser accepts`, async (t) => {
    for (const command of await declaredCommands(name)) {
      const [path, help] = [pathOf(command), await helpOf(command, name)];
      t.match(help.split('\n\n')[1], /^Examples:\n {2}# .+\n {2}\S/, path);
      for (const words of examplesIn(help)) {
        const { exitCode, stderr, reached } = await parse(words, name);
        const isOwn = command.name() === 'help' || `${reached && pathOf(reached)} `.startsWith(`${path} `);
        t.same({ exitCode, stderr, isOwn }, { exitCode: 0, stderr: '', isOwn: true }, words.join(' '));
      }
    }
  });
}

t.test('only examples are wider than the screen, so that they can be copied', async (t) => {
  const lines = [...helps.values(), (await runHoldfast(['help', '--all'])).stdout].flatMap((help) => help.split('\n'));
  t.same(
    lines.filter((line) => line.length > 80 && !line.startsWith('  holdfast ')),
    [],
  );
});

t.test('the tables name only commands and options that exist', async (t) => {
  t.same(
    Object.keys({ ...examples, ...optionTopics, ...background }).filter((path) => !helps.has(path)),
    [],
  );
  for (const [path, topics] of Object.entries(optionTopics)) {
    const sharing = commands.filter((command) => optionTopics[pathOf(command)] === topics);
    const declared = sharing.flatMap(({ options }) => options.map((option) => option.name()));
    t.same(
      Object.values(topics)
        .flat()
        .filter((name) => !declared.includes(name)),
      [],
      path,
    );
  }
});

t.test('every option is shown, and at most ten under one heading', async (t) => {
  for (const command of commands) {
    const path = pathOf(command);
    t.same(
      command.options.filter(({ hidden, flags }) => !hidden && itemOf(path, flags) === ''),
      [],
      path,
    );
    const counts = (helps.get(path) ?? '').split('\n\n').map((block) => block.match(/^ {2}--/gm)?.length ?? 0);
    t.ok(Math.max(...counts) <= 10, path);
  }
});

t.test('every choice lists its values', async (t) => {
  for (const command of commands) {
    const path = pathOf(command);
    for (const each of [...command.options, ...command.registeredArguments]) {
      const term = 'flags' in each ? each.flags : each.name();
      if (each.argChoices !== undefined) t.same(listedIn(itemOf(path, term)), each.argChoices, `${path} ${term}`);
    }
  }
  for (const row of Object.values(resourceSettings))
    if (row.type === 'choice') t.same(listedIn(itemOf('add', `--${row.flag}`)), row.words, row.flag);
  t.same(listedIn(itemOf('status', '--state')), serviceStates);
  t.same(listedIn(itemOf('rules add', 'type')), ['node-affinity', 'resource-affinity']);
});

t.test('the help of options has each cluster option, with values as they are typed', async (t) => {
  for (const row of Object.values<ClusterOption>(clusterOptions)) {
    const item = itemOf('options', row.pveName);
    t.match(item, row.help);
    t.equal(listedIn(item).length, row.type === 'choice' ? row.words.length : 0, row.pveName);
    for (const word of listedIn(item)) t.hasProp(parseOption(row.pveName, word) ?? {}, 'changes', word);
  }
  t.match(itemOf('options', 'on-degraded'), 'one of warn, migrate, restart; default migrate');
  t.match(itemOf('options', 'ha-auto-rebalance-hold-duration'), /from 0 to 8640; default 3$/);
});

t.test('the help of add has the type of each driver, and the forms of a probe', async (t) => {
  const folder = new URL('../../../../src/host/drivers/', import.meta.url);
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('driver.ts'));
  const types = files.flatMap(
    (file) => /readonly type(?:: string)? = '(\w+)'/.exec(readFileSync(new URL(file, folder), 'utf8'))?.[1] ?? [],
  );
  t.same(types.sort(), [...resourceTypes].sort());
  for (const type of types) t.not(itemOf('add', `${type}:NAME`), '', type);
  t.match(helps.get('add'), /Forms of --probe:\n {2}tcp:.*http:.*guest-agent.*command:/s);
});
