/** Asks the other hosts how they differ from this one, for a service that is being added while it runs here. */

import { sharingRemarks } from '../../agent/data/record.js';
import { typeOf } from '../../core/names.js';
import { recordsFootprints } from '../../core/state/needed-version.js';
import { list } from '../../core/text.js';
import { hostLimits } from '../../wire/codec.js';
import { partsIn, type Scene } from './scene.js';

/** For a list of additions, and after a first start, the status has these warnings a moment later. */
export async function reviewDifferences(scene: Scene): Promise<void> {
  const { state, selfId, checks, drivers, hosts } = scene;
  const [part] = partsIn(scene, 'resource-add');
  if (part === undefined || scene.parts.length > 1 || scene.draft || !recordsFootprints(state)) return;
  const { sid, agent, parameters, requires, after } = part;
  if (drivers.get(typeOf(sid))?.observer === undefined || scene.found.get(sid) !== selfId) return;
  const footprint = await checks.firstFootprintOf(part, 'thorough');
  if (footprint.traits.length === 0 || JSON.stringify(footprint).length > hostLimits.forwardedCharacters) return;
  // Nothing else matters about a node that lacks the data.
  const located = await checks.locateDisks({ ...part, footprint });
  if (located !== null && sharingRemarks(part, located).length > 0) return;
  const compared = part.unsharedDisks === 'refuse' ? footprint : { ...footprint, data: [] };
  const resource = { sid, agent, parameters, requires, after, definition: '', nodeId: selfId, hasNewAddress: false };
  const replies = await hosts.askHosts({ kind: 'precheck', resources: [{ ...resource, footprint: compared }] });
  const found = replies.flatMap(({ node, sightings }) => (sightings ?? []).map((each) => ({ node, ...each })));
  for (const { problem, effect } of found) {
    const nodes = list(found.flatMap((each) => (each.problem === problem ? each.node : [])));
    if (problem !== null)
      scene.warn(effect ? `${sid} cannot start on ${nodes}, because ${problem}` : `on ${nodes}, ${problem}`);
  }
}
