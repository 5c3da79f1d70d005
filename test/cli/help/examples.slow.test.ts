/** Runs the examples of the help against a simulated cluster, in their order, on a new cluster for each command. */

import t from 'tap';
import { pathOf } from '../../../src/cli/kit/command-line.js';
import { declaredCommands, exampleCluster, examplesIn, helpOf } from '../../fixtures/help.js';

/** These only talk to the agent. The others would act on the host of the test, or need hardware or a fault. */
const answered = new RegExp(
  `^(${[
    'status|explain|incidents|decisions|tasks|health|failed-starts|config|timing',
    'add|set|guests|remove|check|enable|disable|retry|stop|restart|probe .+|cancel|migrate|relocate',
    'rules .+|group.+|balance|maintenance .+|disarm|arm|crm-command .+|options',
    'fence list|notify list|mute|unmute|export|apply|upgrade .+|help',
  ].join('|')})$`,
);

for (const command of await declaredCommands()) {
  const path = pathOf(command);
  if (!answered.test(path) || command.commands.length > 0 || path.endsWith(' help')) continue;
  const confirmation = command.options.some(({ long }) => long === '--yes') ? ['--yes'] : [];
  t.test(path, async (t) => {
    const cluster = await exampleCluster(t);
    cluster.stepMs = 20;
    if (path === 'apply') cluster.write('cluster.toml', (await cluster.holdfast('export')).stdout);
    for (const example of examplesIn(await helpOf(command))) {
      const words = example.map((word) => (word.endsWith('.toml') ? cluster.path(word) : word));
      const { exitCode, stdout, stderr } = await cluster.holdfast(...words, ...confirmation);
      t.equal(exitCode, 0, example.join(' '), { stdout, stderr });
      // Its examples are alternatives.
      if (path === 'disarm') await cluster.holdfast('arm');
    }
  });
}
