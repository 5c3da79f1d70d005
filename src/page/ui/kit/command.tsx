/** Commands to copy. */

import { ClipboardCopy, ExpandableSection } from '../patternfly.js';

export function Command({ text }: { text: string }) {
  return (
    <ClipboardCopy variant="inline-compact" isBlock isCode hoverTip="Copy" clickTip="Copied">
      {text}
    </ClipboardCopy>
  );
}

export function EquivalentCommand({ commands }: { commands: readonly string[] }) {
  if (commands.length === 0) return null;
  return (
    <ExpandableSection toggleText="Equivalent command">
      <div className="stack tight">
        {commands.map((command) => (
          <Command key={command} text={command} />
        ))}
      </div>
    </ExpandableSection>
  );
}
