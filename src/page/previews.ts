/** Puts the previews of single changes together. */

import type { ListPreview } from '../control/changes/cluster-changes.js';
import type { Preview } from '../core/explain/preview.js';

/** @param answers an error for each change that would be refused */
export function combined(answers: readonly (Preview | Error)[]): ListPreview {
  const refusalOf = (answer: Preview | Error): string | null =>
    answer instanceof Error ? answer.message : answer.refused;
  const previews = answers.flatMap((answer) => (answer instanceof Error || answer.refused !== null ? [] : answer));
  return {
    refused: null,
    before: Object.assign({}, ...previews.map(({ before }) => before)),
    after: Object.assign({}, ...previews.map(({ after }) => after)),
    moves: previews.flatMap(({ moves }) => moves),
    interrupted: previews.flatMap(({ interrupted = [] }) => interrupted),
    unplaced: [...new Map(previews.flatMap(({ unplaced }) => unplaced).map((each) => [each.sid, each])).values()],
    staying: previews.flatMap(({ staying }) => staying),
    warnings: [...new Set(previews.flatMap(({ warnings }) => warnings))],
    refusals: answers.flatMap((answer, at) => {
      const message = refusalOf(answer);
      return message === null ? [] : { at, code: 'HF_CONFLICT', message };
    }),
  };
}
