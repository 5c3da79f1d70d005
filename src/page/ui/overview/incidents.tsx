/** The incidents on the page: unacknowledged failures, and everything since yesterday. */

import { useState } from 'preact/hooks';
import type { Incident } from '../../../incidents/story.js';
import { timeText } from '../../text/times.js';
import type { View } from '../../view.js';
import { type Connection, get } from '../host.js';

const dayMs = 86_400_000;

export function Incidents({ view, connection, mayChange }: { view: View; connection: Connection; mayChange: boolean }) {
  const [all, setAll] = useState<readonly Incident[] | string | null>(null);
  /** The next view still lacks an acknowledgement that was just made. */
  const [done, setDone] = useState<readonly string[]>([]);
  const unseen = view.incidents.filter(({ id }) => !done.includes(id));
  const open = (): void => {
    get(connection, '/v1/incidents', '', `since=${Math.max(0, Math.floor(view.nowMs - dayMs))}`).then(
      ({ incidents }) => setAll(incidents),
      (error: Error) => setAll(error.message),
    );
  };
  const see = (ids: readonly string[]): void => {
    connection.request('POST', '/v1/incidents/acknowledge', { ids }).then(
      () => setDone([...done, ...ids]),
      (error: Error) => setAll(error.message),
    );
  };
  return (
    <section class="incidents" aria-label="Incidents">
      {unseen.length > 0 && (
        <ul>
          {unseen.map(({ id, beganMs, endedMs, title, outcome }) => (
            <li key={id} class={endedMs === null ? 'open' : ''}>
              <time>{timeText(view, beganMs)}</time>
              <p>
                <b>{title}</b>
                {outcome !== null && `; ${outcome}`}
              </p>
              {mayChange && (
                <button type="button" onClick={() => see([id])} aria-label={`Acknowledge: ${title}`}>
                  Acknowledge
                </button>
              )}
            </li>
          ))}
        </ul>
      )}
      <button
        type="button"
        class="link"
        aria-expanded={all !== null}
        onClick={() => (all === null ? open() : setAll(null))}
      >
        {all === null ? 'What has happened since yesterday?' : 'Close the list'}
      </button>
      {typeof all === 'string' && <p>{all}</p>}
      {all !== null && typeof all !== 'string' && <Everything view={view} all={all} />}
    </section>
  );
}

function Everything({ view, all }: { view: View; all: readonly Incident[] }) {
  if (all.length === 0) return <p class="muted">Nothing has happened.</p>;
  return (
    <ol>
      {all.map((incident) => (
        <li key={incident.id}>
          <time>{timeText(view, incident.beganMs)}</time>
          <One view={view} incident={incident} />
        </li>
      ))}
    </ol>
  );
}

/** One line, which expands if there are details. */
function One({ view, incident: { title, outcome, steps, by } }: { view: View; incident: Incident }) {
  const who = by === null ? '' : `${by.user} on ${by.node}: `;
  if (steps.length === 0) return <p>{`${who}${title}${outcome === null ? '' : `; ${outcome}`}`}</p>;
  return (
    <details>
      <summary>
        <b>{title}</b>
        {outcome !== null && `; ${outcome}`}
      </summary>
      <ol>
        {steps.map(({ atMs, text }) => (
          <li key={`${atMs} ${text}`}>
            <time>{timeText(view, atMs)}</time> <p>{text}</p>
          </li>
        ))}
      </ol>
    </details>
  );
}
