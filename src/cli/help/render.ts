/** Lays out the help of a command: usage, examples, arguments, and then the options by topic. */

import { type Argument, type Command, Help, type Option } from 'commander';
import { isHaManager, pathOf, wordsOf } from '../kit/command-line.js';
import { type Example, examples } from './examples.js';
import {
  aboutPatterns,
  argumentTexts,
  background,
  commonTopics,
  dailyCommands,
  exitCodeItems,
  type HelpItem,
  type HelpSections,
  optionTopics,
} from './sections.js';
import { type Accepted, acceptedByArgument, acceptedByOption } from './values.js';

const columns = 80;
/** A longer term gets a line of its own, so that it does not squeeze the texts of the others. */
const maxTermLength = 28;

const visible = new Help();

/** @param listsAll for the program itself: all commands instead of the daily ones */
export function renderHelp(command: Command, listsAll: boolean): string {
  const isOverview = command.parent === null && !listsAll && !isHaManager(command);
  const blocks = isOverview ? overview(command) : command.parent === null ? allCommands(command) : commandHelp(command);
  return blocks.join('\n\n');
}

function overview(program: Command): string[] {
  return [
    `Usage: holdfast <command> [options]\n${program.description()}`,
    ...sections(dailyCommands, maxTermLength),
    [
      'holdfast <command> --help       the examples and options of a command',
      'holdfast help --all             all commands, global options and exit codes',
    ].join('\n'),
  ];
}

function allCommands(program: Command): string[] {
  const commands = subcommandsOf(program);
  const headings = [...new Set(commands.map((each) => each.helpGroup()))];
  const below = (heading: string) => commands.filter((each) => each.helpGroup() === heading).map(commandItem);
  return [
    `Usage: ${program.name()} <command> [options]`,
    program.description(),
    ...sections(Object.fromEntries(headings.map((heading) => [heading.replace(/:$/, ''), below(heading)]))),
    ...sections({ 'Global options': visible.visibleOptions(program).map((option) => optionItem(program, option)) }),
    ...sections({ 'Exit codes': exitCodeItems }),
    `"${program.name()} <command> --help" shows the examples and options of a command.`,
  ];
}

function commandHelp(command: Command): string[] {
  const [program] = wordsOf(command).split(' ');
  const subcommands = subcommandsOf(command);
  const usage = subcommands.length > 0 ? '<command> [options]' : command.usage();
  const shown = examplesOf(command).flatMap(([purpose, words]) => [`  # ${purpose}`, `  ${program} ${words}`]);
  const description = command.description().replace(/^./, (first) => first.toUpperCase());
  return [
    `Usage: ${[wordsOf(command), ...command.aliases()].join('|')} ${usage}\n${wrap(description, columns).join('\n')}`,
    ['Examples:', ...shown].join('\n'),
    ...sections({
      Commands: subcommands.map(commandItem),
      Arguments: command.registeredArguments.flatMap((argument) => argumentItems(command, argument)),
      ...background[pathOf(command)],
      ...optionSections(command),
    }),
    'Global options: --json, --socket <path>, --help',
  ];
}

function subcommandsOf(command: Command): Command[] {
  return visible.visibleCommands(command).filter((each) => each.name() !== 'help');
}

export function examplesOf(command: Command): readonly Example[] {
  const own = examples[command.name() === 'help' ? 'help' : pathOf(command)];
  if (own === undefined) return subcommandsOf(command).flatMap((each) => examplesOf(each).slice(0, 1));
  return own.filter(([, , only]) => only === undefined || !isHaManager(command));
}

// ---- items ----

/** The arguments come from the usage, because the declared ones cannot say `<resource...> <node>`. */
function commandItem(command: Command): HelpItem {
  const rest = command.commands.length > 0 ? '<command>' : command.usage().replace(/^\[options\] ?/, '');
  return [
    `${[command.name(), ...command.aliases()].join('|')} ${rest}`.trim(),
    command.summary() || command.description(),
  ];
}

/** An argument such as `<node>` needs no explanation. */
function argumentItems(command: Command, argument: Argument): HelpItem[] {
  const name = argument.name();
  const text = argument.description || (argumentTexts[`${pathOf(command)} ${name}`] ?? argumentTexts[name] ?? '');
  const more = command.usage().includes(`<${name}...>`) && name === 'resource' ? `; ${aboutPatterns}` : '';
  const whole = withValues(`${text}${more}`, argument, acceptedByArgument(command, argument));
  return whole === '' ? [] : [[name, whole]];
}

function optionItem(command: Command, option: Option): HelpItem {
  const variable = option.envVar === undefined ? '' : `, also read from $${option.envVar}`;
  return [option.flags, withValues(`${option.description}${variable}`, option, acceptedByOption(command, option))];
}

function withValues(text: string, declared: Argument | Option, { words }: Accepted): string {
  const initial = declared.defaultValueDescription ?? declared.defaultValue;
  const described = initial === undefined ? text : `${text} (default ${initial})`;
  return words === undefined ? described : `${described}\none of: ${words.join(', ')}`.trim();
}

export function optionSections(command: Command): HelpSections {
  const topics = Object.entries({ ...optionTopics[pathOf(command)], ...commonTopics });
  const topicOf = (option: Option) => topics.find(([, names]) => names.includes(option.name()))?.[0] ?? 'Options';
  const options = command.options.filter(({ hidden }) => !hidden);
  const about = (topic: string) =>
    options.filter((option) => topicOf(option) === topic).map((option) => optionItem(command, option));
  return Object.fromEntries(['Options', ...topics.map(([topic]) => topic)].map((topic) => [topic, about(topic)]));
}

// ---- layout ----

/** Returns a block for each heading that has items. */
function sections(all: HelpSections, minTermLength = 0): string[] {
  return Object.entries(all)
    .filter(([, items]) => items.length > 0)
    .map(([heading, items]) => {
      const lengths = items.map(([term]) => term.length).filter((length) => length <= maxTermLength);
      const indent = Math.max(minTermLength, ...lengths) + 4;
      return [`${heading}:`, ...items.flatMap((item) => itemLines(item, indent))].join('\n');
    });
}

function itemLines([term, text]: HelpItem, indent: number): string[] {
  const lines = wrap(text, columns - indent).map((line) => ' '.repeat(indent) + line);
  const [first = '', ...rest] = lines;
  return term.length + 4 > indent ? [`  ${term}`, ...lines] : [`  ${term}`.padEnd(indent) + first.trimStart(), ...rest];
}

/** Breaks at spaces, and keeps the line breaks of the text. */
function wrap(text: string, width: number): string[] {
  return text.match(new RegExp(`\\S.{0,${width - 1}}(?=\\s|$)|\\S+`, 'g'))?.map((line) => line.trimEnd()) ?? [];
}
