/** The sentence at the top of the page, with everything that must always be shown. */

import { useRef } from 'preact/hooks';
import { counted, list } from '../../../core/text.js';
import type { View } from '../../view.js';
import type { Connection } from '../host.js';
import type { Send } from '../simulator.js';
import { OtherNodes } from './bar.js';
import { breakPart } from './node-card.js';

export function Headline({ view, connection, send }: { view: View; connection: Connection | null; send: Send }) {
  const { story, nodes, warnings, mutedWarnings, incidents, verdict, silence, local } = view;
  const others = nodes.flatMap(({ name }) => (name === local ? [] : name));
  const { headline, more, offer } = story;
  const accept = (): void => {
    if (offer?.part === 'switch') send({ type: 'act', fault: { kind: 'switch', works: true } });
    else if (offer !== null) {
      const node = nodes.find(({ nodeId }) => nodeId === offer.nodeId);
      if (node !== undefined) breakPart(node, offer.part, send);
    }
  };
  const notices = [
    ...(warnings.length === 0 ? [] : [counted(warnings.length, 'warning')]),
    ...(incidents.length === 0 ? [] : [counted(incidents.length, 'incident')]),
  ];
  return (
    <>
      <section class="story">
        <h2 tabIndex={-1}>{headline}</h2>
        {silence === null && (
          <p class={`verdict ${verdict.mark.toLowerCase()}`}>
            <b>{verdict.mark}</b> {!headline.toLowerCase().endsWith(verdict.text.toLowerCase()) && verdict.text}
          </p>
        )}
        <p>
          {more}{' '}
          {offer && (
            <>
              {offer.lead}{' '}
              <button type="button" class="link" onClick={accept}>
                {offer.text}
              </button>
              .
            </>
          )}
        </p>
        {silence !== null && connection?.links && (
          <OtherNodes view={view} links={connection.links} lead="Continue on" />
        )}
        {silence !== null && !connection?.links && others.length > 0 && (
          <p>Run 'holdfast ui' again, here or on another node: {list(others)}.</p>
        )}
        <Announcement text={headline} />
      </section>
      {notices.length > 0 && (
        <p class="notices-link">
          <button type="button" class="link" onClick={showNotices}>
            {notices.join(' and ')} below
          </button>
        </p>
      )}
      {mutedWarnings > 0 && <p class="muted-warnings">{counted(mutedWarnings, 'warning is', 'warnings are')} muted</p>}
      {warnings.length > 0 && (
        <ul class="warnings" aria-label="Warnings">
          {warnings.map(({ level, text, code }) => (
            <li key={text} class={level}>
              {text} <code>{code}</code>
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

function showNotices(): void {
  document.querySelector('.warnings, .incidents')?.scrollIntoView();
}

const ages = /\d+ (s|min|h)\b/g;

/** Reads a sentence out when it changes, but not when only its numbers do. */
function Announcement({ text }: { text: string }) {
  const said = useRef(text);
  if (said.current.replace(ages, '') !== text.replace(ages, '')) said.current = text;
  return (
    <p class="unseen" aria-live="polite">
      {said.current}
    </p>
  );
}
