/** Declares `holdfast notify`. */

import { Argument, type Command } from 'commander';
import { changeOptions, changing, common, type Finish, run } from '../kit/command-line.js';

export function addNotifyCommands(program: Command, finish: Finish): void {
  const notify = program.command('notify').description('show, set and test the notification channels');
  notify
    .command('list', { isDefault: true })
    .description("show the cluster's channels, without their secrets")
    .action(async (_options, command: Command) =>
      finish(await (await import('./channels.js')).listChannels(common(command))),
    );
  const set = notify.command('set').description('set a channel for all nodes, and send a test message through it');
  changing(set, 'webhook [url]', 'post notifications as JSON; without a URL, it asks for one').action(
    async (url: string | undefined, _options, command: Command) =>
      finish(await (await import('./channels.js')).setWebhook(url, changeOptions(command))),
  );
  changing(set, 'command <program...>', "run a program with its arguments, after '--', for each notification").action(
    async (words: string[], _options, command: Command) =>
      finish(await (await import('./channels.js')).setCommand(words, changeOptions(command))),
  );
  changing(notify, 'unset', "remove one of the cluster's channels")
    .addArgument(new Argument('<kind>', 'the kind of channel').choices(['webhook', 'command']))
    .action(async (kind: string, _options, command: Command) => {
      const done = (): string => `the cluster has no notification ${kind} now`;
      finish(await run(command, { path: '/v1/notifications', body: { [kind]: null }, done }));
    });
  notify
    .command('test')
    .description("send a test message from this node through the cluster's channels and its own")
    .action(async (_options, command: Command) =>
      finish(await (await import('./test.js')).testNotifications(common(command))),
    );
}
