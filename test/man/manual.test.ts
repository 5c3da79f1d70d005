/** Compares the manual with the program, in both directions: nothing is undocumented, and nothing documented is missing. */

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { metricsText } from '../../src/api/metrics.js';
import { routes } from '../../src/api/route-table.js';
import { serviceStates } from '../../src/core/state/service-states.js';
import { parseConfig } from '../../src/host/config.js';
import { activities, conditions } from '../../src/status/states.js';
import { rows } from '../../src/status/warnings/warnings.js';
import { healthyReport } from '../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../fixtures/agent/run-holdfast.js';

/** All that this test needs of src/api. */
const api = {
  routes: routes.map(({ method, path }) => `${method} ${path}`),
  metrics: captures(metricsText(healthyReport), /^# TYPE (\S+)/gm),
};

/** The events that no warning causes are literals in src/notify. */
const events = readdirSync(new URL('../../../src/notify', import.meta.url)).flatMap((file) =>
  captures(readFileSync(new URL(`../../../src/notify/${file}`, import.meta.url), 'utf8'), /\bevent: '([a-z-]+)'/g),
);

// ---- reading the manual ----

const root = new URL('../../../', import.meta.url);
const read = (path: string): string => readFileSync(new URL(path, root), 'utf8');
/** By name and section, such as `holdfast.8`. */
const pages = new Map(
  readdirSync(new URL('src/man', root)).map((file) => [file.slice(0, -3), read(`src/man/${file}`)]),
);
const readme = read('README.md');

function captures(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, capture = '']) => capture);
}

const codeSpans = (text: string): string[] => captures(text, /`([^`]+)`/g);
const flagsIn = (text: string): string[] => captures(text, /(--[a-z][a-z_-]*)/g);

/** Returns the text below a `##` heading, with its subsections. */
function section(page: string, heading: string): string {
  const found = pages
    .get(page)
    ?.split(/^## /m)
    .find((each) => each.startsWith(`${heading}\n`));
  if (found === undefined) throw new Error(`${page} has no section ${heading}`);
  return found;
}

/** Returns the code spans in the first column of all tables. */
function firstColumn(text: string): string[] {
  return captures(text, /^\|([^|]*)\|/gm).flatMap(codeSpans);
}

/** Returns the code spans that begin the list items, as in "- `arm`, `disarm`: …". */
function listedTerms(text: string): string[] {
  return captures(text, /^- (`[^`]+`(?:, `[^`]+`)*):/gm).flatMap(codeSpans);
}

function compare(t: Test, what: string, actual: readonly string[], documented: readonly string[]): void {
  const without = (all: readonly string[], others: readonly string[]) => all.filter((each) => !others.includes(each));
  t.ok(actual.length > 0, `there are ${what}`);
  t.same(without(actual, documented), [], `all ${what} are documented`);
  t.same(without(documented, actual), [], `all documented ${what} exist`);
}

// ---- reading --help ----

interface Help {
  /** The words after `holdfast`, such as `rules add`. */
  readonly command: string;
  readonly isGroup: boolean;
  /** The spellings of each option. Only the program itself has the global ones. */
  readonly options: readonly (readonly string[])[];
}

/** Returns the help of a command and of all below it. An alias counts as a command. */
async function helpBelow(words: readonly string[]): Promise<Help[]> {
  const { stdout } = await runHoldfast(words.length === 0 ? ['help', '--all'] : [...words, '--help']);
  const blocks = stdout.split('\n\n');
  const terms = (block: string) => captures(block, /^ {2}(\S+(?: \S+)*)/gm);
  const options = blocks.filter((block) => /^.*:\n {2}-/.test(block)).flatMap(terms);
  const subcommands = blocks
    .filter((block) => (words.length === 0 ? /^(?!Global options|Exit codes)[\w ]+:\n/ : /^Commands:\n/).test(block))
    .flatMap(terms)
    .flatMap((term) => captures(term, /^(\S+)/g).flatMap((names) => names.split('|')))
    .filter((name) => name !== 'help');
  const all: Help[] = [{ command: words.join(' '), isGroup: subcommands.length > 0, options: options.map(flagsIn) }];
  for (const name of subcommands) all.push(...(await helpBelow([...words, name])));
  return all;
}

const helps = await helpBelow([]);
const commands = helps.filter(({ isGroup }) => !isGroup);

/** Returns the longest command with which the line begins. */
function commandOf(line: string): Help | undefined {
  return helps.findLast(({ command }) => `${line} `.startsWith(`${command} `));
}

// ---- the comparisons ----

const settings = listedTerms(section('holdfast.8', 'SETTINGS'));
const commonOptions = listedTerms(section('holdfast.8', 'COMMON OPTIONS')).flatMap(flagsIn);
const synopses = ['INFORMATION', 'RESOURCES', 'PLACEMENT', 'NODES AND CLUSTER', 'THIS NODE'].flatMap((heading) =>
  listedTerms(section('holdfast.8', heading)),
);

t.test('holdfast(8) has the commands of --help', async (t) => {
  const documented = synopses.map((synopsis) => commandOf(synopsis)?.command ?? synopsis);
  compare(
    t,
    'commands',
    commands.map(({ command }) => command),
    documented,
  );
});

t.test('holdfast(8) has the options of each command', async (t) => {
  const actual = helps.flatMap(({ command, options }) => options.map((spellings) => ({ command, spellings })));
  const documented = synopses.flatMap((synopsis) =>
    flagsIn(synopsis.replace('[SETTINGS]', settings.join(' '))).map((flag) => ({
      command: commandOf(synopsis)?.command,
      flag,
    })),
  );
  const isSame = (option: (typeof actual)[number], { command, flag }: (typeof documented)[number]): boolean =>
    option.command === command && option.spellings.includes(flag);
  const undocumented = actual
    .filter(({ spellings }) => !spellings.some((flag) => commonOptions.includes(flag)))
    .filter((option) => !documented.some((each) => isSame(option, each)));
  t.same(undocumented, [], 'all options are documented');
  const missing = documented.filter((each) => !actual.some((option) => isSame(option, each)));
  t.same(missing, [], 'all documented options exist');
  const unused = commonOptions.filter((flag) => !actual.some(({ spellings }) => spellings.includes(flag)));
  t.same(unused, [], 'all common options exist');
});

t.test('holdfast(8) has the states of resources and nodes', async (t) => {
  const words = [...Object.values(activities), ...Object.values(conditions)].map((each) => each.words);
  compare(t, 'words of the status', words, firstColumn(section('holdfast.8', 'WHAT THE STATUS SAYS')));
  compare(t, 'resource states', serviceStates, firstColumn(section('holdfast.8', 'RESOURCE STATES')));
  const nodeStates = Object.keys(healthyReport.states.nodes);
  compare(t, 'node states', nodeStates, firstColumn(section('holdfast.8', 'NODE STATES')));
});

t.test('the manual has the routes, metrics and notifications', async (t) => {
  compare(t, 'routes', api.routes, firstColumn(section('holdfast-api.7', 'ROUTES')));
  compare(t, 'metrics', api.metrics, firstColumn(section('holdfast-monitoring.7', 'METRICS')));
  compare(t, 'events', events, firstColumn(section('holdfast-monitoring.7', 'NOTIFICATIONS')));
});

t.test('holdfast-warnings(7) has each code, with the delay and the event of its notification', async (t) => {
  const timeOf = (s: number): string => (s < 60 ? `${s} s` : s < 3_600 ? `${s / 60} min` : `${s / 3_600} h`);
  const actual = rows.map(([code, { notify }]) => {
    if (typeof notify === 'string') return `\`${code}\``;
    const { afterS, event = code } = notify;
    const when = afterS === 0 ? 'at once' : `after ${timeOf(afterS)}`;
    return `\`${code}\` (notified ${when}${event === code ? '' : ` as \`${event}\``})`;
  });
  const terms = captures(pages.get('holdfast-warnings.7') ?? '', /^- (`.*?): /gm);
  compare(
    t,
    'warnings',
    actual,
    terms.flatMap((term) => captures(term, /(`[^`]+`(?: \([^)]*\))?)/g)),
  );
});

t.test('holdfast-warnings(7) gives each code an entry of its own, with a risk and a remedy', async (t) => {
  const entry = /^- `([a-z-]+)`(?: \([^)]*\))?: .+\n {2}- Risk: .+\n {2}- Remedy: .+/gm;
  const codes = rows.map(([code]) => code);
  compare(t, 'entries', codes, captures(pages.get('holdfast-warnings.7') ?? '', entry));
});

t.test('holdfast.conf(5) has the keys of the configuration', async (t) => {
  const tables = section('holdfast.conf.5', 'KEYS')
    .split(/^### /m)
    .map((text) => ({ name: captures(text, /^\[(\w+)\]/g).join(), text }));

  const documented = tables.flatMap(({ name, text }) => {
    const keys = [...captures(text, /^- `(\w+) = /gm), ...captures(text, /old name `(\w+)`/g)];
    return keys.map((key) => (name === '' ? key : `${name}.${key}`));
  });
  // A configuration has either `device` or `emulator`. `kind` says which, and is not a key.
  const actual = ['', 'watchdog.emulator = "/socket"']
    .flatMap((text) => Object.entries(parseConfig(text, 'F')))
    .flatMap(([key, value]) =>
      typeof value === 'object' && value !== null ? Object.keys(value).map((inner) => `${key}.${inner}`) : key,
    );
  const undocumented = actual.filter((key) => key !== 'watchdog.kind' && !documented.includes(key));
  t.same(undocumented, [], 'all keys are documented');

  for (const { name, text } of tables) {
    for (const line of listedTerms(text)) {
      t.doesNotThrow(() => parseConfig(name === '' ? line : `${name}.${line}`, 'F'), `${line} is accepted`);
    }
  }
});

t.test('the examples use only commands and options that exist', async (t) => {
  const examples = [...pages.values(), readme]
    .flatMap((text) => captures(text, /(?:`|^(?: {4}(?:\w+# +)?)?)holdfast ([a-z][^`#|&\n]*)/gm))
    .filter((line) => !line.startsWith('help '));
  const isValid = (line: string): boolean => {
    const known = commandOf(line)?.options.flat();
    return (
      known !== undefined &&
      flagsIn(line.replace(/ -- .*/, '')).every((flag) => ['--json', '--help'].includes(flag) || known.includes(flag))
    );
  };
  t.ok(examples.length > 0);
  t.same(
    examples.filter((line) => !isValid(line)),
    [],
  );
});

t.test('package.json and the README list every page', async (t) => {
  const { man } = JSON.parse(read('package.json')) as { readonly man: readonly string[] };
  const built = [...pages.keys(), 'ha-manager.8'].map((page) => `dist/man/${page}`);
  compare(t, 'pages in package.json', built, man);
  const table = readme.trimEnd().split('\n\n').at(-1) ?? '';
  compare(t, 'pages in the README', [...pages.keys()], captures(table, /\(src\/man\/([^)]+)\.md\)/g));
});

t.test('links resolve', async (t) => {
  const broken = [...pages].flatMap(([from, text]) =>
    [...text.matchAll(/(?:"([^"]+)" in )?(holdfast[\w.-]*)\((\d)\)/g)].flatMap(([link, heading, name, number]) => {
      const target = pages.get(`${name}.${number}`)?.toLowerCase();
      const isFound = target?.includes(heading === undefined ? '' : `# ${heading.toLowerCase()}\n`);
      return isFound ? [] : `${from}: ${link}`;
    }),
  );
  t.same(broken, [], 'between pages, and to their sections');
  const missing = captures(readme, /\]\(([^)]+)\)/g).filter((path) => !existsSync(new URL(path, root)));
  t.same(missing, [], 'in the README');
});
