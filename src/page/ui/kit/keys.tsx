/** The keyboard shortcuts of the page, and the list of them. */

import { useEffect, useRef } from 'react';
import { Dialog } from './dialog.js';
import { Facts } from './section.js';

export function useKeys(keys: Readonly<Record<string, () => void>>): void {
  const present = useRef(keys);
  present.current = keys;
  useEffect(() => {
    const press = (event: KeyboardEvent): void => {
      const key = event.key.length === 1 ? event.key.toLowerCase() : event.key;
      const act = Object.hasOwn(present.current, key) ? present.current[key] : undefined;
      if (act === undefined || isTaken(event) || event.repeat || event.ctrlKey || event.metaKey || event.altKey) return;
      event.preventDefault();
      act();
    };
    // A menu or a dialog has closed by the time that its Escape bubbles up.
    addEventListener('keydown', press, true);
    return () => removeEventListener('keydown', press, true);
  }, []);
}

/** True if a dialog, a menu or the focused control needs the key for itself. */
function isTaken({ key, target }: KeyboardEvent): boolean {
  if (document.querySelector('[role=dialog], [role=menu]') !== null) return true;
  const typing = 'input:not([type=checkbox]), select, textarea';
  return target instanceof Element && target.closest(key === ' ' ? `${typing}, input, button` : typing) !== null;
}

export function KeysDialog({
  keys,
  close,
}: {
  keys: readonly (readonly [key: string, what: string])[];
  close: () => void;
}) {
  return (
    <Dialog title="Keyboard shortcuts" close={close}>
      <Facts rows={keys} />
    </Dialog>
  );
}
