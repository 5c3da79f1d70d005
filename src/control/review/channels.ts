/** Keeps a notification channel from being replaced by one that does not work. */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import { noChannels } from '../../core/state/cluster-state.js';
import { partsIn, type Scene } from './scene.js';

/** A dry run sends nothing, so it cannot show this refusal. */
export async function reviewChannels(scene: Scene): Promise<void> {
  for (const part of scene.isReal ? partsIn(scene, 'channels-set') : []) {
    const [before, after] = [scene.state.channels ?? noChannels, part.channels];
    const command = before.command === null || isDeepStrictEqual(before.command, after.command) ? null : after.command;
    const webhook = before.webhook === null || before.webhook === after.webhook ? null : after.webhook;
    if (command === null && webhook === null) continue;
    for (const { channel, problem } of await scene.hosts.tryChannels({ command, webhook })) {
      if (problem === null) continue;
      const failure = `a test message through the new ${channel} failed (${problem})`;
      const remedy = "correct it, or remove the present one first with 'holdfast notify unset'";
      scene.object(
        part,
        new HoldfastError('HF_CONFLICT', `nothing was changed, because ${failure}: ${remedy}`),
        failure,
      );
    }
  }
}
