/** Makes the manual's lists of settings, cluster options, codes and examples from the program, and compares them. */

import type { Command } from 'commander';
import t from 'tap';
import { httpStatusOf } from '../../src/api/http-messages.js';
import { examplesOf, optionSections } from '../../src/cli/help/render.js';
import { background, exitCodeItems, type HelpItem, settingTopics } from '../../src/cli/help/sections.js';
import { pathOf } from '../../src/cli/kit/command-line.js';
import { exitCodeOf } from '../../src/cli/kit/output.js';
import { type ErrorCode, errorCodes } from '../../src/core/errors.js';
import { capitalized } from '../../src/core/text.js';
import { declaredCommands } from '../fixtures/help.js';
import { checkPages, fill } from './pages.js';

const commands = await declaredCommands();

/** The help has a phrase on each line, and quotes where the manual has code. */
function sentences(help: string): string {
  const phrases = help.replace(/(?<=^|[\s(])(['"])(.+?)\1/g, '`$2`').split('\n');
  return phrases.map((phrase) => `${capitalized(phrase)}.`).join(' ');
}

/** The help writes `<name>` where the manual writes `NAME`. */
function itemOf([term, help]: HelpItem): string {
  const spelling = term.replace(/^--\w+, /, '').replace(/<(.*)>/, (_, name: string) => name.toUpperCase());
  return `- \`${spelling}\`: ${sentences(help)}\n`;
}

function table(heading: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const lines = [heading, heading.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`);
  return `<!-- biome-ignore format: generated -->\n\n${lines.join('')}`;
}

function settings(): string {
  const [ofAdd = {}, ofSet = {}] = commands.filter((each) => /^(add|set)$/.test(pathOf(each))).map(optionSections);
  const sectionOn = (topic: string): string => {
    const shared = ofAdd[topic]?.filter(([term]) => ofSet[topic]?.some(([other]) => other === term)) ?? [];
    return `### ${topic}\n\n${shared.map(itemOf).join('')}`;
  };
  return Object.keys(settingTopics).map(sectionOn).join('\n');
}

t.test('the manual has the settings, cluster options and codes of the program', async (t) => {
  const errorRow = (code: ErrorCode) => [`\`${code}\``, exitCodeOf(code), httpStatusOf[code], errorCodes[code]];
  fill(t, /(<!-- generated: ([\w-]+) -->\n\n).*?(\n<!-- end -->)/gs, {
    settings: settings(),
    'cluster-options': Object.values(background.options ?? {})
      .flat()
      .map(itemOf)
      .join(''),
    'exit-codes': table(
      ['code', 'meaning'],
      exitCodeItems.map(([code, help]) => [code, sentences(help)]),
    ),
    'error-codes': table(
      ['code', 'exit', 'HTTP', 'meaning and remedy'],
      (Object.keys(errorCodes) as ErrorCode[]).sort().map(errorRow),
    ),
  });
});

/** Returns the longest command with which a synopsis begins, by its name or an alias. */
function commandOf(synopsis: string): Command | undefined {
  const spellingsOf = (command: Command): string[] =>
    [command.name(), ...command.aliases()].map((name) => pathOf(command).replace(/\S+$/, name));
  return commands.findLast((command) => spellingsOf(command).some((words) => `${synopsis} `.startsWith(`${words} `)));
}

t.test('holdfast(8) has the first example of each command below its entry', async (t) => {
  const entry = /^(- (`[^`]+`(?:, `[^`]+`)*): .*\n)(?: {2}- .*\n)*/gm;
  const shown = new Set<Command>();
  const withExamples = (_: string, line: string, synopses: string): string => {
    const named = synopses.split('`').flatMap((synopsis) => commandOf(synopsis) ?? []);
    const fresh = [...new Set(named)].filter((command) => !shown.has(command));
    for (const command of fresh) shown.add(command);
    const first = fresh.flatMap((command) => examplesOf(command).slice(0, 1));
    return line + first.map(([purpose, words]) => `  - ${purpose}: \`holdfast ${words}\`\n`).join('');
  };
  const inCommands = /^## INFORMATION$.*^## SETTINGS$/ms;
  checkPages(t, (text, file) =>
    file === 'holdfast.8.md' ? text.replace(inCommands, (all) => all.replace(entry, withExamples)) : text,
  );
  const lacking = commands.filter((each) => each.commands.length === 0 && each.name() !== 'help' && !shown.has(each));
  t.same(lacking.map(pathOf), []);
});
