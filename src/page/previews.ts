/** Puts the previews of single changes together. */

import type { ListPreview } from '../control/changes/change-planner.js';
import type { PreviewedMove } from '../core/explain/forecast.js';
import type { Preview } from '../core/explain/preview.js';

const checkedAlone = 'each start was previewed alone, so there may not be room for all of them';

/** The node depends on where the others start. */
function withoutTarget(move: PreviewedMove): PreviewedMove {
  return move.how === 'start' ? { ...move, to: 'a suitable node', reason: '' } : move;
}

/** @param answers an error for each change that would be refused */
export function combined(answers: readonly (Preview | Error)[]): ListPreview {
  const refusalOf = (answer: Preview | Error): string | null =>
    answer instanceof Error ? answer.message : answer.refused;
  const previews = answers.flatMap((answer) => (answer instanceof Error || answer.refused !== null ? [] : answer));
  const areSeveral = previews.filter(({ moves }) => moves.some(({ how }) => how === 'start')).length > 1;
  return {
    refused: null,
    before: Object.assign({}, ...previews.map(({ before }) => before)),
    after: Object.assign({}, ...previews.map(({ after }) => after)),
    moves: previews.flatMap(({ moves }) => moves).map((move) => (areSeveral ? withoutTarget(move) : move)),
    interrupted: previews.flatMap(({ interrupted = [] }) => interrupted),
    unplaced: [...new Map(previews.flatMap(({ unplaced }) => unplaced).map((each) => [each.sid, each])).values()],
    staying: previews.flatMap(({ staying }) => staying),
    warnings: [...new Set(previews.flatMap(({ warnings }) => warnings)), ...(areSeveral ? [checkedAlone] : [])],
    ...(previews[0]?.rollingReboot && { rollingReboot: previews[0].rollingReboot }),
    refusals: answers.flatMap((answer, at) => {
      const message = refusalOf(answer);
      return message === null ? [] : { at, code: 'HF_CONFLICT', message };
    }),
  };
}
