/** What happens to a command of the bridge that the log does not accept. */

import t from 'tap';
import { HoldfastError } from '../../../src/core/errors.js';
import { Submitter } from '../../../src/proxmox/bridge/submitter.js';
import { add } from '../../fixtures/core/add-resource.js';

t.test('a refusal is shown and not repeated, and a transient error is left to the next pass', async (t) => {
  for (const [code, isThrown, refusals] of [
    ['HF_CONFLICT', false, 1],
    ['HF_EXISTS', false, 0],
    ['HF_NO_QUORUM', true, 0],
    ['HF_BUSY', true, 0],
    ['HF_OUTCOME_UNKNOWN', true, 0],
  ] as const) {
    const commands = Array.from({ length: 40 }, (_, at) => add(`vm:${100 + at}`));
    const sent: unknown[] = [];
    const request = async (command: unknown) => {
      if (sent.push(command) === 1) throw new HoldfastError(code, 'no');
      return 0;
    };
    const submitter = new Submitter({ request, mutate: request, warn: () => undefined });
    if (isThrown) await t.rejects(submitter.submit(commands), { code });
    else t.strictSame(await submitter.submit(commands).then(() => sent), commands, 'the others follow in order');
    t.equal(submitter.refusals.length, refusals, code);
    t.strictSame(submitter.due(commands), commands.slice(refusals));
  }
});
