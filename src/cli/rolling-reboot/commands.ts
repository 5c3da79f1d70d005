/** Declares `holdfast cluster reboot`. */

import { type Command, Option } from 'commander';
import { HoldfastError } from '../../core/errors.js';
import { changeOptions, changing, type Finish, maxTimeoutS, withWaitTimeout } from '../kit/command-line.js';
import type { Verb } from './reboot.js';

interface Flags {
  readonly ifNeeded?: boolean;
  readonly allowRestart?: readonly string[];
  readonly stopUnmanaged?: boolean;
  readonly yes?: boolean;
  readonly skip?: boolean;
}

/** What the command does instead of starting a run. */
const verbs: Readonly<Record<Verb, string>> = {
  status: 'show the progress of the run, or how the last one ended',
  pause: 'begin no further step until --resume',
  resume: 'continue a paused run',
  cancel: 'end the run, and reboot no further node',
};
const verbNames = Object.keys(verbs).filter((name): name is Verb => name in verbs);

const startOptions = ['ifNeeded', 'allowRestart', 'stopUnmanaged'];
const daySeconds = 86_400;

export function addRollingReboot(cluster: Command, finish: Finish): void {
  const description = 'reboot all nodes, or these, one after another while resources keep running';
  const vms = new Option(
    '--allow-restart <resource,...>',
    "accept a restart of these VMs, or 'all', if they cannot migrate",
  );
  const reboot = changing(cluster, 'reboot [node...]', description, maxTimeoutS)
    .option('--if-needed', 'only the nodes with a new kernel, or on which a package has asked for a reboot')
    .addOption(
      vms.argParser((text, earlier: readonly string[] = []) => [...earlier, ...text.split(/[\s,]+/).filter(Boolean)]),
    )
    .option('--stop-unmanaged', 'accept that unmanaged guests go down with their nodes')
    .option('--yes', 'do not ask')
    .option('--wait', 'show the progress, and exit with the outcome: 1 if the run pauses, 4 if the time is up');
  withWaitTimeout(reboot, 'how long --wait waits', daySeconds);
  for (const verb of verbNames)
    reboot.addOption(
      new Option(`--${verb}`, verbs[verb]).conflicts([...startOptions, ...verbNames.filter((each) => each !== verb)]),
    );
  reboot.option('--skip', 'with --resume: end the turn of the current node, and continue with the next');
  reboot.action(async (nodes: readonly string[], flags: Flags, command: Command) => {
    const verb = verbNames.find((name) => command.opts()[name] === true);
    refuseMisplaced(verb, nodes, flags);
    const actions = await import('./reboot.js');
    const options = changeOptions(command);
    if (verb !== undefined) return finish(await actions.steer(verb, flags.skip === true, options));
    const { ifNeeded = false, allowRestart = [], stopUnmanaged = false, yes = false } = flags;
    const body = { nodes, ifNeeded, allowRestart: allowRestart.includes('all') ? 'all' : allowRestart, stopUnmanaged };
    finish(await actions.start(body, yes, options));
  });
}

function refuseMisplaced(verb: Verb | undefined, nodes: readonly string[], { skip }: Flags): void {
  if (skip && verb !== 'resume')
    throw new HoldfastError('HF_ARGUMENT', '--skip has no effect without --resume: add that');
  if (verb !== undefined && nodes.length > 0)
    throw new HoldfastError('HF_ARGUMENT', `--${verb} is about the whole run: name no node`);
}
