/** Declares `holdfast watchdog`. */

import { Argument, type Command, Option } from 'commander';
import { HoldfastError } from '../../core/errors.js';
import { common, type Finish, namedSocket, parseInteger, parseName, withConfig } from '../kit/command-line.js';

export function addWatchdogList(watchdog: Command, finish: Finish): void {
  withConfig(watchdog.command('list'))
    .description('list the watchdogs, what is known about each, and which one the agent uses (opens none of them)')
    .action(async ({ config }, command: Command) => {
      const { listWatchdogs } = await import('./list.js');
      finish(await listWatchdogs(config, common(command)));
    });
}

export function addWatchdogValidate(watchdog: Command, finish: Finish): void {
  withConfig(watchdog.command('validate'))
    .summary('let a watchdog RESET THIS NODE, to test it')
    .description(
      'let a watchdog RESET THIS NODE, to prove that it works and to measure how long it takes; after the reset, "holdfast status" shows whether it is protected',
    )
    .addArgument(
      new Argument('[device]', 'such as /dev/watchdog0 (default: the best hardware watchdog)').argParser((text) =>
        parseName('the device', text),
      ),
    )
    .option('--yes', 'do not ask before this node is reset')
    .addOption(
      new Option('--result', 'only show the result of the last validation').conflicts([
        'yes',
        'again',
        'timeout',
        'load',
        'crash',
      ]),
    )
    .addOption(new Option('--all', 'only show the results of all validations').implies({ result: true }))
    .addOption(
      new Option('--ssh', 'validate each node that needs it in turn, over ssh as root, and this one last').conflicts([
        'result',
        'again',
        'load',
        'crash',
      ]),
    )
    .option('--again', 'reset the node again, although it has just booted after a validation')
    .addOption(
      new Option(
        '--timeout <seconds>',
        'the watchdog timeout to test, 5 to 60 (default: the one that the agent will use)',
      ).argParser((text) => parseInteger('--timeout', text, 5, 60)),
    )
    .addOption(
      new Option('--load <seconds>', 'first prove for this long that it does not fire early under full load').argParser(
        (text) => parseInteger('--load', text, 1, 604_800),
      ),
    )
    .addOption(
      new Option('--crash', 'CRASH THE KERNEL, to prove that a validated watchdog resets that too').conflicts(
        'timeout',
      ),
    )
    .action(
      async (
        device: string | undefined,
        { config, yes, result, all, again, timeout, ssh, load, crash },
        command: Command,
      ) => {
        const { validateWatchdog } = await import('./validate.js');
        const how = {
          yes: yes === true,
          result: result === true,
          all: all === true,
          again: again === true,
          timeoutS: timeout ?? null,
          loadS: load,
          crashes: crash === true,
        };
        const { json, socket } = common(command);
        const options = { json, config, socket: namedSocket(command), ...how };
        if (ssh !== true) return finish(await validateWatchdog(device, options));
        if (device !== undefined || json)
          throw new HoldfastError('HF_ARGUMENT', '--ssh takes neither a device nor --json');
        const validateOwn = () => validateWatchdog(undefined, { ...options, yes: true, again: true });
        finish(await (await import('./validate-all.js')).validateAllWatchdogs({ ...how, socket, validateOwn }));
      },
    );
}
