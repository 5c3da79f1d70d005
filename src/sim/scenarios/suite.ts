/** Runs scenarios and compares how they end with their expect.json. */

import { HoldfastError } from '../../core/errors.js';
import { type Difference, differences, type OtherOutcome } from './differences.js';
import { findScenarios, readScenario } from './directory.js';
import { expectation, fileProblem, parseScenarioJson, readScenarioText } from './files.js';
import { type Scenario, type ScenarioOutcome, simulate } from './run.js';

/**
 * The contents of expect.json. Other fields, such as the time at which Proxmox VE's simulator ends, are not compared.
 */
export interface Expectation {
  readonly services: Readonly<Record<string, ExpectedService>>;
  readonly fenced: readonly string[];
  readonly reset: readonly string[];
}

export interface ExpectedService {
  readonly node: string | null;
  readonly state: string;
  /** Names of the nodes on which it truly runs. Not compared if absent, as in the scenarios of Proxmox VE. */
  readonly running?: readonly string[] | undefined;
}

export type ScenarioResultKind = 'as expected' | 'differs on purpose' | 'differs' | 'failed';

export interface ScenarioResult {
  readonly scenario: string;
  readonly verdict: ScenarioResultKind;
  /** The first seed that did not end as it should; otherwise the last one. Null: the scenario could not be run. */
  readonly seed: number | null;
  /** Differences from the expectation, or the reason why the scenario could not be run. */
  readonly problems: readonly string[];
  /** The entry for this scenario in the table of deliberate differences; null: there is none. */
  readonly difference: Difference | null;
  readonly outcome: ScenarioOutcome | null;
  /** With all seeds together. */
  readonly simulatedS: number;
}

/** The order of events depends on the seed, and the end of a scenario must not. */
export const usualSeeds = [1, 2, 3, 4, 5] as const;

/**
 * Runs all scenarios at or below the directories, each with every seed, and yields their results one by one.
 * @throws HoldfastError HF_ARGUMENT before any scenario is run, if one of the directories has none
 */
export async function* runScenarios(
  directories: readonly string[],
  table: readonly Difference[] = differences,
  seeds: readonly number[] = usualSeeds,
): AsyncGenerator<ScenarioResult> {
  const found: string[] = [];
  for (const directory of directories) found.push(...(await scenariosBelow(directory)));
  for (const each of found) yield await runScenario(each, table, seeds);
}

async function scenariosBelow(directory: string): Promise<string[]> {
  const found = await findScenarios(directory);
  if (found.length > 0) return found;
  const text = `there is no scenario in ${directory}: give a directory with a cmdlist, or one above it`;
  throw new HoldfastError('HF_ARGUMENT', text);
}

async function runScenario(
  directory: string,
  table: readonly Difference[],
  seeds: readonly number[],
): Promise<ScenarioResult> {
  const name = directory.slice(directory.lastIndexOf('/') + 1);
  let result: ScenarioResult = {
    scenario: name,
    verdict: 'failed',
    seed: null,
    problems: [],
    difference: null,
    outcome: null,
    simulatedS: 0,
  };
  try {
    const scenario = withoutRetries(await readScenario(directory));
    const expected = await readExpectation(directory);
    for (const seed of seeds) {
      // The first seed shows changes that come late. The others are about the order of events.
      const outcome = await simulate(scenario, { seed, endsWhenQuiet: seed !== seeds[0] });
      const simulatedS = result.simulatedS + outcome.end;
      result = { ...compareOutcome(scenario.name, outcome, expected, table), seed, simulatedS };
      if (result.verdict === 'differs') break;
    }
    return result;
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return { ...result, verdict: 'failed', problems: [error.message] };
  }
}

/**
 * The expectations say where a resource that cannot start or stop ends up. So nothing is retried here: with retries,
 * that would depend on when the run ends.
 */
function withoutRetries(scenario: Scenario): Scenario {
  const { initial } = scenario;
  return { ...scenario, initial: { ...initial, options: { ...initial.options, retryErrors: false } } };
}

async function readExpectation(directory: string): Promise<Expectation> {
  const file = 'expect.json';
  const text = await readScenarioText(directory, file);
  if (text !== null && text.trim() !== '') return parseScenarioJson(directory, file, text, expectation);
  const what = text === null ? 'is missing' : 'is empty';
  throw fileProblem(directory, file, `it ${what}: write the expected outcome of the scenario into it`);
}

/** Compares the outcome with the expectation, and with the table of deliberate differences. */
export function compareOutcome(
  scenario: string,
  outcome: ScenarioOutcome,
  expected: Expectation,
  table: readonly Difference[],
): Omit<ScenarioResult, 'seed' | 'simulatedS'> {
  const difference = table.find((entry) => entry.scenario === scenario) ?? null;
  const base = { scenario, difference, outcome };
  const broken = outcome.violations.map((text) => `violation: ${text}`);
  const unexpected = compare(outcome, expected, {});
  if (broken.length > 0) return { ...base, verdict: 'differs', problems: [...broken, ...unexpected] };
  if (difference === null) {
    return { ...base, verdict: unexpected.length === 0 ? 'as expected' : 'differs', problems: unexpected };
  }
  if (unexpected.length === 0 && difference.predicted) return { ...base, verdict: 'as expected', problems: [] };
  if (unexpected.length === 0) {
    const text = 'it ends as in Proxmox VE, but scenarios/differences.ts says that it differs';
    return { ...base, verdict: 'differs', problems: [text] };
  }
  const problems = compare(outcome, expected, difference.holdfast);
  return { ...base, verdict: problems.length === 0 ? 'differs on purpose' : 'differs', problems };
}

function compare(outcome: ScenarioOutcome, expected: Expectation, other: OtherOutcome): string[] {
  const { services = {} } = other;
  const sids = new Set([
    ...Object.keys(outcome.services),
    ...Object.keys(expected.services),
    ...Object.keys(services).filter((sid) => sid !== '*'),
  ]);
  const problems: string[] = [];
  for (const sid of [...sids].sort()) {
    const is = shown(outcome.services[sid]);
    const should = shouldBe(services, sid, expected.services[sid]);
    const fits = should.startsWith('* ') ? is.endsWith(should.slice(1)) : is === should;
    if (!fits) problems.push(`${sid}: ${is} instead of ${should}`);
    const runs = placesOf(outcome.services[sid]?.running ?? []);
    const running = expected.services[sid]?.running;
    if (fits && running !== undefined && runs !== placesOf(running)) {
      problems.push(`${sid} runs ${runs} instead of ${placesOf(running)}`);
    }
  }
  for (const list of ['fenced', 'reset'] as const) {
    const is = outcome[list].join(' ') || 'no node';
    const should = (other[list] ?? expected[list]).join(' ') || 'no node';
    if (is !== should) problems.push(`${list}: ${is} instead of ${should}`);
  }
  return problems;
}

function placesOf(nodes: readonly string[]): string {
  return nodes.length === 0 ? 'nowhere' : `on ${nodes.join(' ')}`;
}

function shouldBe(
  services: NonNullable<OtherOutcome['services']>,
  sid: string,
  expected: ExpectedService | undefined,
): string {
  const key = Object.hasOwn(services, sid) ? sid : '*';
  const said = Object.hasOwn(services, key) ? (services[key] ?? absent) : shown(expected);
  if (said !== '*') return said;
  return expected === undefined ? absent : `* ${expected.state}`;
}

const absent = 'not there';

function shown(service: { readonly node: string | null; readonly state: string } | undefined): string {
  return service === undefined ? absent : `${service.node ?? 'nowhere'} ${service.state}`;
}
