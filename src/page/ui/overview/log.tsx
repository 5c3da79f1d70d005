/** The log of the cluster, or of the selected resource or node. */

import { timeText } from '../../text/times.js';
import type { View } from '../../view.js';
import type { Choice } from '../choice.js';

const shownEntries = 60;

export function Log({ view, choice, showAll }: { view: View; choice: Choice; showAll: () => void }) {
  const name = choice !== null && 'node' in choice ? choice.node : undefined;
  const sid = choice !== null && 'sid' in choice ? choice.sid : undefined;
  const isShown = (entry: View['log'][number]): boolean =>
    choice === null ||
    (sid !== undefined && entry.sid === sid) ||
    (name !== undefined && (entry.node === name || entry.text.includes(name)));
  const entries = view.log.filter(isShown).slice(-shownEntries).reverse();
  return (
    <section class="log">
      <div class="title">
        <h3>Log</h3>
        {choice !== null && (
          <button type="button" class="link" onClick={showAll}>
            Only {sid ?? name}: show all
          </button>
        )}
      </div>
      <ol>
        {entries.map(({ number, atMs, node, sid: of, text, level }) => (
          <li key={number} class={level}>
            <time>{timeText(view, atMs)}</time>
            <span>
              {node !== null && <b>{node} </b>}
              {node !== null && of !== null ? `${of} ` : ''}
              {text}
            </span>
          </li>
        ))}
      </ol>
    </section>
  );
}
