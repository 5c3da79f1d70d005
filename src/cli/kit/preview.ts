/** The preview of one or more changes as text. */

import type { ListPreview } from '../../control/changes/change-planner.js';
import { sentenceOn } from '../../core/explain/blocked.js';
import type { PreviewedMove } from '../../core/explain/forecast.js';
import type { Place, Preview } from '../../core/explain/preview.js';
import { type Paint, printable } from './output.js';

export function renderPreview(preview: Preview, paint: Paint): readonly string[] {
  return [...previewLines(preview, paint), paint('faint', 'nothing was changed (dry run)')];
}

/** Shows the combined effect of changes to several resources. */
export function renderListPreview(
  sids: readonly string[],
  preview: ListPreview,
  paint: Paint,
  isDryRun: boolean,
): readonly string[] {
  return [
    `${sids.length === 1 ? 'one resource' : `${sids.length} resources`}: ${printable(sids.join(', '))}`,
    ...preview.refusals.map(({ message }) => `${paint('bad', 'REFUSED:')} ${printable(message)}`),
    ...(isDryRun ? renderPreview(preview, paint) : previewLines(preview, paint)),
  ];
}

export function previewLines(preview: Preview, paint: Paint): readonly string[] {
  if (preview.unchanged) return ['it is already as requested, so nothing would change'];
  const { before, after, moves, unplaced, staying, warnings } = preview;
  const sids = [...new Set([...Object.keys(before), ...Object.keys(after)])].sort();
  const changed = sids.map((sid) => `  ${printable(sid)}: ${placeOf(before[sid])} -> ${placeOf(after[sid])}`);
  return [
    ...(moves.length === 0 ? ['no resource would move'] : ['this would happen:', ...moves.map(moveLine)]),
    ...(changed.length === 0 ? [] : ['before and after:', ...changed]),
    ...interruptionLines(preview, paint),
    ...unplaced.map(({ sid, reason }) => `${paint('bad', 'NO NODE')} for ${printable(sid)}: ${printable(reason)}`),
    ...staying.map((each) => `${paint('bad', 'BLOCKED:')} ${printable(sentenceOn(each, each.node).text)}`),
    ...warnings.map((warning) => `${paint('notable', 'WARNING:')} ${printable(warning)}`),
  ];
}

function interruptionLines({ moves, interrupted }: Preview, paint: Paint): string[] {
  if (interrupted === undefined) return [];
  const kept = moves.flatMap(({ sid, how }) => (how === 'migrate' || how === 'adopt' ? sid : []));
  const spared = [...new Set(kept)].filter((sid) => !interrupted.includes(sid));
  return [
    ...(interrupted.length === 0 ? [] : [`${paint('notable', 'interrupted:')} ${printable(interrupted.join(', '))}`]),
    ...(spared.length === 0 ? [] : [`not interrupted: ${printable(spared.join(', '))}`]),
  ];
}

export function moveLine({ sid, from, to, how, reason, isDelayed, isPending }: PreviewedMove): string {
  const way = from === null || to === null ? (to ?? from ?? '') : `${from} -> ${to}`;
  const when = `${isDelayed ? ', minutes later' : ''}${isPending ? ', instead of on another node' : ''}`;
  return `  ${how} ${printable(sid)} ${printable(way)}${when} (${printable(reason)})`;
}

function placeOf(at: Place | undefined): string {
  if (at === undefined) return 'none';
  return printable(at.node === null ? at.state : `${at.node} ${at.state}`);
}
