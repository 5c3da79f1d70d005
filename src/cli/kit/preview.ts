/** The preview of one or more changes as text. */

import type { ListPreview } from '../../control/changes/change-planner.js';
import { sentenceOn } from '../../core/explain/blocked.js';
import type { PreviewedMove } from '../../core/explain/forecast.js';
import type { Preview } from '../../core/explain/preview.js';
import { counted } from '../../core/text.js';
import { moveText, quietChanges } from '../../status/moves.js';
import { table } from './format.js';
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
  const { moves, interrupted = [], unplaced, staying, warnings } = preview;
  const quiet = quietChanges(preview).map(({ sid, text }) => printable(`${sid} ${text}`));
  return [
    ...unplaced.map(({ sid, reason }) => `${paint('bad', 'NO NODE')} for ${printable(sid)}: ${printable(reason)}`),
    ...(moves.length === 0 ? ['no resource would move'] : moveLines(moves, interrupted, paint)),
    ...quiet,
    ...staying.map((each) => `${paint('bad', 'BLOCKED:')} ${printable(sentenceOn(each, each.node).text)}`),
    ...warnings.map((warning) => `${paint('notable', 'WARNING:')} ${printable(warning)}`),
  ];
}

/** The interruptions come first. Within each part, the moves keep their order. */
export function moveLines(moves: readonly PreviewedMove[], interrupted: readonly string[], paint: Paint): string[] {
  const stopped = new Set(interrupted);
  const part = (heading: string, some: readonly PreviewedMove[]): string[] => {
    const rows = some.map((move) => [move.sid, moveText(move), move.reason].map(printable));
    return some.length === 0
      ? []
      : [heading, ...table(['RESOURCE', 'WHAT HAPPENS', 'WHY'], rows, paint).map((row) => `  ${row}`)];
  };
  return [
    ...part(
      paint('notable', `${counted(stopped.size, 'resource')} would be interrupted:`),
      moves.filter(({ sid }) => stopped.has(sid)),
    ),
    ...part(
      stopped.size === 0 ? 'no resource would be interrupted:' : 'without an interruption:',
      moves.filter(({ sid }) => !stopped.has(sid)),
    ),
  ];
}
