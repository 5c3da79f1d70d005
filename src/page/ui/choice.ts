/** The selected resource or node. It is kept in the address, and the keyboard focus follows it. */

import { useEffect, useRef, useState } from 'preact/hooks';
import type { Address } from './host.js';

export type Choice = { readonly sid: string } | { readonly node: string } | null;

export function useChoice(address: Address): readonly [Choice, (choice: Choice) => void] {
  const read = (): Choice => {
    const { resource: sid, node } = address.read();
    return sid !== undefined ? { sid } : node !== undefined ? { node } : null;
  };
  const [choice, setChoice] = useState(read);
  /** The control with which the user has selected. */
  const opener = useRef<Element | null>(null);
  useEffect(() => {
    address.onChange(() => setChoice(read));
    return keepFocus(() => opener.current);
  }, []);
  const choose = (next: Choice): void => {
    const focused = document.activeElement;
    if (next !== null && focused?.closest('main')) opener.current = focused;
    setChoice(next);
    address.replace(next === null ? {} : 'sid' in next ? { resource: next.sid } : next);
  };
  return [choice, choose];
}

/**
 * A browser drops the focus to the body when its control is removed, as Stop is once the resource has stopped. It goes
 * to the panel instead, or after that has closed, to where the user came from.
 */
function keepFocus(opener: () => Element | null): () => void {
  let last: EventTarget | null = null;
  const note = ({ target }: FocusEvent): void => {
    last = target;
  };
  const observer = new MutationObserver(() => {
    if (!(last instanceof Element) || last.isConnected || document.activeElement !== document.body) return;
    const places = [document.querySelector('aside.chosen h3'), opener(), document.querySelector('.story h2')];
    const next = places.find((place) => place?.isConnected);
    if (next instanceof HTMLElement) next.focus({ preventScroll: true });
  });
  addEventListener('focusin', note);
  observer.observe(document.body, { childList: true, subtree: true });
  return () => {
    removeEventListener('focusin', note);
    observer.disconnect();
  };
}
