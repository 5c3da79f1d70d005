/** The commands that concern this machine: its health, its resets, its watchdogs, and simulations. */

import { Argument, type Command, Option } from 'commander';
import { HoldfastError } from '../core/errors.js';
import type { Workload } from '../sim/fuzz/workloads.js';
import { common, type Finish, load, namedSocket, parseInteger, parseName } from './kit/command-line.js';
import { type ExitCode, print } from './kit/output.js';

export function addLocalCommands(program: Command, finish: Finish): void {
  withConfig(program.command('doctor'))
    .description('check this node and its cluster, and say what to do about each problem')
    .action(async ({ config }, command: Command) => {
      const { doctor } = await import('./doctor/doctor.js');
      finish(await doctor({ json: common(command).json, socket: namedSocket(command), config }));
    });
  addWhy(program, finish);
  const watchdog = program.command('watchdog').description('list and test the watchdogs of this machine');
  addWatchdogList(watchdog, finish);
  addWatchdogValidate(watchdog, finish);
  const disk = program.command('disk').description('the disk over which nodes keep each other alive without a network');
  addDiskList(disk, finish);
  addDiskPrepare(disk, finish);
  program
    .command('notify')
    .description('test the notifications of this node')
    .command('test')
    .description('send a test message through every configured channel, and say which of them work')
    .action(async (_options, command: Command) => finish(await (await load()).testNotifications(common(command))));
  addUi(program, finish);
  addSimulate(program, finish);
  program
    .command('completion')
    .description('print a script with which bash completes the words of this command')
    .action(async () => {
      const { completionScript } = await import('./kit/completion.js');
      await print(completionScript(program).trimEnd());
    });
}

/** Adds `--config`. It has no default value, because only the default file may be missing. */
function withConfig(command: Command): Command {
  return command.addOption(
    new Option(
      '--config <file>',
      'the configuration of holdfastd (default: /etc/holdfast/holdfast.conf, if it exists)',
    ).argParser((text) => parseName('--config', text)),
  );
}

function addWhy(program: Command, finish: Finish): void {
  withConfig(program.command('why').description('show why this node was last reset, with the evidence'))
    .option('--all', 'show all known resets, one per line')
    .option('--ack', 'acknowledge all resets, so that the status no longer shows them')
    .action(async ({ all, ack, config }, command) => {
      const { acknowledge, why } = await import('./status/why.js');
      const options = { json: common(command).json, socket: namedSocket(command), config, all: all === true };
      finish(ack === true ? await acknowledge(options) : await why(options));
    });
}

function addWatchdogList(watchdog: Command, finish: Finish): void {
  withConfig(watchdog.command('list'))
    .description('list the watchdogs, what is known about each, and which one the agent uses (opens none of them)')
    .action(async ({ config }, command: Command) => {
      const { listWatchdogs } = await import('./watchdog/list.js');
      finish(await listWatchdogs(config, common(command)));
    });
}

function addWatchdogValidate(watchdog: Command, finish: Finish): void {
  withConfig(watchdog.command('validate'))
    .summary('let a watchdog RESET THIS MACHINE, to test it')
    .description(
      'let a watchdog RESET THIS MACHINE, to prove that it works and to measure how long it takes; run the command again after the reset to see the result',
    )
    .addArgument(
      new Argument('[device]', 'such as /dev/watchdog0 (default: the one that the agent uses)').argParser((text) =>
        parseName('the device', text),
      ),
    )
    .option('--yes', 'do not ask whether this machine may be reset')
    .addOption(
      new Option('--result', 'only show the result of the last validation').conflicts(['yes', 'again', 'timeout']),
    )
    .option('--again', 'reset the machine again, although it has just booted after a validation')
    .addOption(
      new Option(
        '--timeout <seconds>',
        'the watchdog timeout to test, 5 to 60; some devices need twice as long to reset the machine',
      )
        .default(10)
        .argParser((text) => parseInteger('--timeout', text, 5, 60)),
    )
    .action(async (device: string | undefined, { config, yes, result, again, timeout }, command: Command) => {
      const { validateWatchdog } = await import('./watchdog/validate.js');
      const how = { yes: yes === true, result: result === true, again: again === true, timeoutS: timeout };
      const { json } = common(command);
      finish(await validateWatchdog(device, { json, config, socket: namedSocket(command), ...how }));
    });
}

function addDiskPrepare(disk: Command, finish: Finish): void {
  disk
    .command('prepare')
    .summary('make a pulse disk of an empty disk')
    .description('make a pulse disk of an empty disk, or in a directory; run this on one node. It never replaces data.')
    .addArgument(
      new Argument('<path>', 'a block device, or a directory on a file system that all nodes share').argParser((text) =>
        parseName('the path', text),
      ),
    )
    .action(async (path: string, _options, command: Command) => {
      const { prepareDisk } = await import('./heartbeat-disk/prepare.js');
      finish(await prepareDisk(path, common(command).json));
    });
}

function addDiskList(disk: Command, finish: Finish): void {
  disk
    .command('list', { isDefault: true })
    .description('show how each node reaches the pulse disk, and which storage could be one')
    .action(async (_options, command: Command) => {
      const { listDisks } = await import('./heartbeat-disk/show.js');
      finish(await listDisks(common(command)));
    });
}

function addUi(program: Command, finish: Finish): void {
  program
    .command('ui')
    .summary('show the cluster in a browser')
    .description('show the cluster in a browser of this computer, with its failovers on a time line')
    .option('--allow-changes', 'let the page also change the cluster, with the rights of this command')
    .addOption(portOption())
    .action(async ({ allowChanges, port }, command: Command) => {
      const { serveLive } = await import('./status/ui.js');
      finish(await serveLive({ ...common(command), port, allowChanges: allowChanges === true }));
    });
}

function addSimulate(program: Command, finish: Finish): void {
  program
    .command('simulate [directory]')
    .summary('simulate a cluster, with a scenario or with random faults')
    .description(
      'simulate a cluster: run a directory made for the HA simulator of Proxmox VE, play a recording (.json) of the ' +
        "simulator's page, or search for bugs with random faults",
    )
    .option('--ui', "open the simulator's page in a browser, and keep the run in the directory, if there is one")
    .addOption(portOption())
    .option('--init', 'create the directory, with 3 nodes and 6 VMs as an example')
    .addOption(
      new Option('--seed <number>', 'the seed of random events, 1 to 999999999')
        .default(1)
        .argParser((text) => parseInteger('--seed', text, 1, 999_999_999)),
    )
    .option('--fuzz', 'inject random faults, and check that no service runs twice and that the cluster recovers')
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
    .option('--fence-devices', 'with --fuzz: every seed has fence devices (default: some have)')
    .option('--disk', 'with --fuzz: every seed has a heartbeat disk (default: some have)')
    .addOption(new Option('--supplies').hideHelp().implies({ health: true }))
    .option('--health', 'with --fuzz: in every seed, VMs can lose their storage and network (default: in some)')
    .option('--witness', 'with --fuzz: every seed has two nodes and a witness (default: some have)')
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

function portOption(): Option {
  return new Option('--port <number>', 'the port for the browser')
    .default(0, 'any free one')
    .argParser((text) => parseInteger('--port', text, 1, 65_535));
}

interface SimulateFlags {
  readonly ui?: boolean;
  readonly port: number;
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
  throw new HoldfastError('HF_ARGUMENT', `${ineffective.long} has no effect ${where}: leave it out`);
}

async function simulate(directory: string | undefined, options: SimulateFlags, json: boolean): Promise<ExitCode> {
  const { seed, seeds, nodes, jobs, disk = false, fenceDevices = false, health = false } = options;
  if (options.fuzz === true) {
    if (directory !== undefined) throw new HoldfastError('HF_ARGUMENT', '--fuzz takes no directory: leave it out');
    const { fuzz } = await import('./simulate/fuzz.js');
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
    const { serveSimulator } = await import('./status/ui.js');
    return serveSimulator(directory ?? null, { json, port: options.port });
  }
  if (directory === undefined) {
    throw new HoldfastError(
      'HF_ARGUMENT',
      'simulate needs a directory, --ui or --fuzz: see "holdfast simulate --help"',
    );
  }
  if (directory === '') {
    throw new HoldfastError('HF_ARGUMENT', 'the directory must not be empty: name one, or "." for the current one');
  }
  const { initDirectory, isRecording, replay, simulateDirectory } = await import('./simulate/simulate.js');
  if (options.init !== true && (await isRecording(directory))) return replay(directory, json);
  return options.init === true ? initDirectory(directory, json) : simulateDirectory(directory, { json, seed });
}
