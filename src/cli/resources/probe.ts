/** `holdfast probe`: pauses a health probe, so that work inside a guest does not get it restarted. */

import { type Command, Option } from 'commander';
import { localTime } from '../../host/os/local-time.js';
import { type Change, resourcePath } from '../kit/agent-client.js';
import { type Finish, runSeveral, severally } from '../kit/command-line.js';
import { parseDuration } from '../kit/since.js';

export function addProbeCommands(program: Command, finish: Finish): void {
  const probe = program.command('probe').description('pause or resume health probes');
  const duration = new Option('--for <time>', 'for this long, such as 30m or 2h').argParser(parseDuration);
  severally(probe, 'pause <resource...>', 'do not probe resources for a time, as during an update')
    .addOption(duration.default(parseDuration('1h'), '1h'))
    .action(async (names: readonly string[], given: { readonly for: number }, command: Command) => {
      const untilMs = Date.now() + given.for;
      const done = (name: string): string => `paused the health probe of ${name} until ${localTime(untilMs)}`;
      const changeOf = (sid: string): Change => ({ path: resourcePath(sid, 'pause-probe'), body: { untilMs }, done });
      finish(await runSeveral(command, { names, verb: 'Pause the probes of', changeOf }));
    });
  severally(probe, 'resume <resource...>', 'end the pause now').action(
    async (names: readonly string[], _options, command: Command) => {
      const done = (name: string): string => `resumed the health probe of ${name}`;
      const changeOf = (sid: string): Change => ({ path: resourcePath(sid, 'resume-probe'), body: {}, done });
      finish(await runSeveral(command, { names, verb: 'Resume the probes of', changeOf }));
    },
  );
}
