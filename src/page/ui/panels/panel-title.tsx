import { useLayoutEffect, useRef } from 'preact/hooks';

/** It takes the focus, so that the panel's controls are next in the tab order. */
export function Title({ text, close }: { text: string; close: () => void }) {
  const heading = useRef<HTMLHeadingElement>(null);
  useLayoutEffect(() => heading.current?.focus({ preventScroll: true }), [text]);
  return (
    <div class="title">
      <h3 ref={heading} tabIndex={-1}>
        {text}
      </h3>
      <button type="button" class="link" onClick={close}>
        Close
      </button>
    </div>
  );
}
