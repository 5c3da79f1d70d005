/** Declares `holdfast sign-off`. */

import { Argument, type Command, Option } from 'commander';
import { HoldfastError } from '../../core/errors.js';
import { common, type Finish, namedSocket, parseInteger, parseName } from '../kit/command-line.js';

const ofBeginning = ['yes', 'load', 'crash'];

export function addSignOff(program: Command, finish: Finish): void {
  program
    .command('sign-off')
    .summary('test a new server and its watchdog, which RESETS IT several times')
    .description(
      'test a new server before it joins a cluster: its watchdog RESETS IT several times, also after full load and a kernel crash; it goes on by itself after each boot, and ends with a sheet',
    )
    .addArgument(
      new Argument('[device]', 'such as /dev/watchdog0 (default: the best hardware watchdog)').argParser((text) =>
        parseName('the device', text),
      ),
    )
    .option('--yes', 'do not ask before this host is reset')
    .addOption(
      new Option('--load <seconds>', 'the length of the load test (default: 3600)').argParser((text) =>
        parseInteger('--load', text, 1, 604_800),
      ),
    )
    .option('--no-crash', 'do not crash the kernel')
    .addOption(new Option('--result', 'only show the sheet').conflicts(ofBeginning))
    .addOption(new Option('--all', 'show the sheets of earlier sign-offs, too').implies({ result: true }))
    .addOption(new Option('--anonymous', 'show the sheet without what identifies this host').implies({ result: true }))
    .addOption(new Option('--cancel', 'end the sign-off').conflicts([...ofBeginning, 'result']))
    .addOption(new Option('--continue', 'for holdfast-sign-off.service').hideHelp())
    .action(async (device: string | undefined, given, command: Command) => {
      if (process.getuid?.() !== 0)
        throw new HoldfastError('HF_FORBIDDEN', 'only root may sign off a server: run this as root');
      const config = (await import('../../host/config.js')).loadConfig(undefined);
      const options = { json: common(command).json, config, socket: namedSocket(command) ?? config.socket };
      if (given.continue) return finish(await (await import('./continue.js')).continueSignOff(options));
      const { beginSignOff, cancelSignOff, showSignOff } = await import('./sign-off.js');
      if (given.cancel) return finish(await cancelSignOff(options));
      if (given.result)
        return finish(await showSignOff({ all: given.all === true, isAnonymous: given.anonymous === true }, options));
      const request = { device, loadS: given.load ?? 3_600, crashes: given.crash, yes: given.yes === true };
      finish(await beginSignOff(request, options));
    });
}
