/** Refuses new secrets while others on the network could get them, unless the operator has accepted that. */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import type { LocalNode } from '../../core/node/local-node.js';
import type { Problem } from '../../core/problem.js';
import { isDeviceSecret, isSecret } from '../../core/secrets.js';
import type { BatchPart, ClusterState } from '../../core/state/cluster-state.js';
import { asConfigured } from '../../core/state/pending-change.js';
import { publicProbe, type ResourceSettings, secretMarksOf } from '../../core/state/settings.js';
import { exposureOf, unprotectedCode } from '../../status/encryption.js';
import { mutedUntil, parseMutes } from '../../status/warnings/mutes.js';
import type { ResourceAdd } from '../changes/bodies.js';
import { partsIn, type Scene } from './scene.js';

export async function reviewSecrets(scene: Scene): Promise<void> {
  const mutes = partsIn(scene, 'options-set').at(-1)?.changes.mutedWarnings ?? scene.state.options.mutedWarnings;
  const exposure = scene.agent && unacceptedExposure(scene.agent.node, mutes);
  if (!exposure) return;
  for (const part of scene.parts) {
    const what = newSecretIn(part, scene.state);
    if (what === undefined) continue;
    scene.refuse(part, refusal(what, exposure));
    // The same sentence for each part of a file would say nothing new.
    return;
  }
}

/**
 * A request that is passed to another node crosses the network before that node reviews it.
 * @throws HF_CONFLICT
 */
export function reviewForwarded(node: LocalNode, body: ResourceAdd): void {
  const exposure = unacceptedExposure(node, node.log.committed.options.mutedWarnings);
  const what = newSecretOfResource(body.sid, body, {});
  if (exposure !== null && what !== undefined) throw refusal(what, exposure);
}

function unacceptedExposure(node: LocalNode, mutes: string): Problem | null {
  const isAccepted = mutedUntil(parseMutes(mutes), { code: unprotectedCode, subjects: [] }, Date.now()) !== undefined;
  return isAccepted ? null : exposureOf(node);
}

function refusal(what: string, { text }: Problem): HoldfastError {
  const alternative = `or accept the risk with 'holdfast mute ${unprotectedCode}'`;
  return new HoldfastError('HF_CONFLICT', `${what} may be a secret, and ${text}; ${alternative}`);
}

function newSecretIn(part: BatchPart, state: ClusterState): string | undefined {
  switch (part.type) {
    case 'resource-add':
      return newSecretOfResource(part.sid, part, {});
    case 'resource-set': {
      const known = state.services[part.sid];
      return newSecretOfResource(part.sid, part.changes, known ? asConfigured(known) : {});
    }
    case 'fence-device-set': {
      const { id, parameters } = part.device;
      return newParameter(id, parameters, state.fenceDevices?.[id]?.parameters, isDeviceSecret);
    }
    case 'channels-set': {
      const { webhook, command } = part.channels;
      if (webhook && webhook !== state.channels?.webhook) return 'the webhook';
      const isNew = command && command.length > 1 && !isDeepStrictEqual(command, state.channels?.command);
      return isNew ? 'an argument of the notification command' : undefined;
    }
    default:
      return undefined;
  }
}

function newSecretOfResource(sid: string, given: Partial<ResourceSettings>, known: Partial<ResourceSettings>) {
  const { parameters = {}, probe = '', definition } = given;
  // Its seed, UEFI variables and TPM state follow later, when refusing them would lose data.
  if (definition && definition !== known.definition) return `a part of the definition of ${sid}`;
  if (probe !== publicProbe(probe) && probe !== known.probe) return `a part of the probe of ${sid}`;
  const marks = secretMarksOf(sid, { ...known, ...given });
  return newParameter(sid, parameters, known.parameters, (name, value) => isSecret(name, value, marks));
}

type Parameters = ResourceSettings['parameters'];

function newParameter(
  owner: string,
  given: Parameters,
  known: Parameters | undefined,
  isHidden: typeof isDeviceSecret,
) {
  const [name] = Object.entries(given).find(([key, value]) => value !== known?.[key] && isHidden(key, value)) ?? [];
  return name && `the parameter ${name} of ${owner}`;
}
