/** Declares `holdfast simulate`. */

import { type Command, Option } from 'commander';
import { HoldfastError } from '../../core/errors.js';
import type { Workload } from '../../sim/fuzz/workloads.js';
import { type Finish, parseInteger, portOption } from '../kit/command-line.js';
import type { ExitCode } from '../kit/output.js';

export function addSimulate(program: Command, finish: Finish): void {
  program
    .command('simulate [directory]')
    .summary('simulate a cluster, with a scenario or with random faults')
    .description(
      "simulate a cluster: run a scenario directory of Proxmox VE's HA simulator, replay a recording of the " +
        "simulator's page or a finding of --fuzz (.json), or search for bugs with random faults",
    )
    .option('--ui', "show the directory's cluster in a browser, and keep the run there")
    .addOption(portOption('simulator'))
    .option('--init', 'create the directory, with 3 nodes and 6 VMs as an example')
    .addOption(
      new Option('--seed <number>', 'the random seed, 1 to 999999999')
        .default(1)
        .argParser((text) => parseInteger('--seed', text, 1, 999_999_999)),
    )
    .option('--fuzz', 'inject random faults, and check that no resource runs twice and that the cluster recovers')
    .option('--seeds <range>', 'with --fuzz: the seeds to run, such as 7 or 1-1000', '1-1000')
    .addOption(
      new Option(
        '--nodes <number>',
        'with --fuzz: the number of nodes, 1 to 9 (default: depends on the seed, mostly 3)',
      ).argParser((text) => parseInteger('--nodes', text, 1, 9)),
    )
    .addOption(
      new Option('--jobs <number>', 'with --fuzz: the number of threads, 1 to 64')
        .default(1)
        .argParser((text) => parseInteger('--jobs', text, 1, 64)),
    )
    .option('--fence-devices', 'with --fuzz: every simulated cluster has fence devices (default: some do)')
    .option('--disk', 'with --fuzz: every simulated cluster has a heartbeat disk (default: some do)')
    .addOption(new Option('--supplies').hideHelp().implies({ health: true }))
    .option(
      '--health',
      'with --fuzz: in every simulated cluster, VMs can lose their storage and network (default: in some)',
    )
    .option('--witness', 'with --fuzz: every simulated cluster has two nodes and a witness (default: some do)')
    .addOption(
      new Option('--workload <kind>', 'with --fuzz: resources compete for order, workers or memory').choices([
        'stack',
        'busy',
        'large',
      ] satisfies Workload[]),
    )
    .action(async (directory: string | undefined, options: SimulateFlags, command: Command) => {
      refuseIneffective(command, options);
      finish(await simulate(directory, options, command.optsWithGlobals().json === true));
    });
}

interface SimulateFlags {
  readonly ui?: boolean;
  readonly port?: number;
  readonly init?: boolean;
  readonly seed: number;
  readonly fuzz?: boolean;
  readonly seeds: string;
  readonly nodes?: number;
  readonly jobs: number;
  readonly disk?: boolean;
  readonly fenceDevices?: boolean;
  readonly health?: boolean;
  readonly witness?: boolean;
  readonly workload?: Workload;
}

/** The options that each kind of simulation uses. */
const usedOptions = {
  fuzz: ['fuzz', 'seeds', 'nodes', 'jobs', 'disk', 'fenceDevices', 'health', 'supplies', 'witness', 'workload'],
  ui: ['ui', 'port'],
  init: ['init'],
  directory: ['seed'],
} as const;

/** @throws HF_ARGUMENT for an option that this kind of simulation would ignore */
function refuseIneffective(command: Command, { fuzz, ui, init }: SimulateFlags): void {
  const kind = fuzz === true ? 'fuzz' : ui === true ? 'ui' : init === true ? 'init' : 'directory';
  const isUsed = (name: string): boolean => usedOptions[kind].some((used) => used === name);
  const ineffective = command.options.find((option) => {
    const name = option.attributeName();
    return command.getOptionValueSource(name) === 'cli' && !isUsed(name);
  });
  if (ineffective === undefined) return;
  const needed = ineffective.long === '--port' ? 'ui' : 'fuzz';
  const where = kind === 'directory' ? `without --${needed}` : `with --${kind}`;
  throw new HoldfastError('HF_ARGUMENT', `${ineffective.long} has no effect ${where}: omit it`);
}

async function simulate(directory: string | undefined, options: SimulateFlags, json: boolean): Promise<ExitCode> {
  const { seed, seeds, nodes, jobs, disk = false, fenceDevices = false, health = false } = options;
  (await import('./jit.js')).limitInlining();
  if (options.fuzz === true) {
    if (directory !== undefined) throw new HoldfastError('HF_ARGUMENT', '--fuzz takes no directory: omit it');
    const { fuzz } = await import('./fuzz.js');
    const features = {
      hasPulseDisk: disk,
      hasFenceDevices: fenceDevices,
      hasSupplies: health,
      ...(options.witness && { hasWitness: true }),
      ...(options.workload && { workload: options.workload }),
    };
    return fuzz({ json, seeds, jobs, mix: { ...features, ...(nodes !== undefined && { nodes }) } });
  }
  if (options.ui === true) {
    const { serveSimulator } = await import('../ui/simulator.js');
    return serveSimulator(directory ?? null, { json, port: options.port });
  }
  if (directory === undefined) {
    throw new HoldfastError(
      'HF_ARGUMENT',
      'simulate needs a directory, --ui or --fuzz: see "holdfast simulate --help"',
    );
  }
  if (directory === '') {
    throw new HoldfastError('HF_ARGUMENT', 'the directory name must not be empty: use "." for the current directory');
  }
  const { initDirectory, isRecording, replay, simulateDirectory } = await import('./simulate.js');
  if (options.init !== true && (await isRecording(directory))) return replay(directory, json);
  return options.init === true ? initDirectory(directory, json) : simulateDirectory(directory, { json, seed });
}
