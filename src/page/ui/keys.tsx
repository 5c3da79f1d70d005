/** The keyboard shortcuts of the page, and the list of them. */

import { useEffect, useRef } from 'preact/hooks';

const timeHelp = [
  ['Space', 'run or pause'],
  [',', 'go back'],
  ['.', 'go to the next event'],
  ['1 to 4', 'choose the speed'],
] as const;
const nodeHelp = [
  ['P, N, C, A', 'break or repair the power, network, corosync or agent of the selected node'],
] as const;

export function Help({
  dialog,
  isLive,
  mayChange,
}: {
  dialog: { current: HTMLDialogElement | null };
  isLive: boolean;
  mayChange: boolean;
}) {
  const keys = [
    ...(isLive ? [] : timeHelp),
    ['/', 'search the resources'],
    ['← →', 'select a node'],
    ...(isLive ? [] : nodeHelp),
    ...(mayChange ? [['M', 'start or end the maintenance of the selected node']] : []),
    ['Escape', 'clear the selection'],
  ];
  return (
    <dialog ref={dialog} aria-label="Keys">
      <h3>Keys</h3>
      <dl>
        {keys.map(([key, what]) => (
          <div key={key}>
            <dt>{key}</dt>
            <dd>{what}</dd>
          </div>
        ))}
      </dl>
      <button type="button" onClick={() => dialog.current?.close()}>
        Close
      </button>
    </dialog>
  );
}

export function useKeys(keys: Readonly<Record<string, () => void>>): void {
  const present = useRef(keys);
  present.current = keys;
  useEffect(() => {
    const press = (event: KeyboardEvent): void => {
      const key = event.key.length === 1 ? event.key.toLowerCase() : event.key;
      const act = Object.hasOwn(present.current, key) ? present.current[key] : undefined;
      const isOther = event.target instanceof HTMLElement && event.target.closest(otherKeys(event.key)) !== null;
      if (act === undefined || isOther || event.repeat || event.ctrlKey || event.metaKey || event.altKey) return;
      event.preventDefault();
      act();
    };
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, []);
}

/** Returns a selector of the elements that need this key for themselves. */
function otherKeys(key: string): string {
  const typing = 'input:not([type=checkbox]), select, textarea, dialog[open]';
  return key === ' ' ? `${typing}, input, button, summary` : typing;
}
