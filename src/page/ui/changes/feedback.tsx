/** What the user sees of a change: its preview, that it is under way, and how it has ended. */

import { Alert, AlertActionCloseButton, AlertGroup, Spinner } from '../patternfly.js';
import { PreviewDialog } from './preview-dialog.js';
import type { Changes } from './use-changes.js';

/** Anything but a plain success stays until it is closed. */
const successMs = 8_000;

export function ChangeFeedback({ changes }: { changes: Changes }) {
  const { question, isBusy, reports, dismiss } = changes;
  return (
    <>
      {question !== null && <PreviewDialog question={question} changes={changes} />}
      <AlertGroup isToast isLiveRegion aria-label="Results of changes">
        {isBusy && (
          <Alert
            component="p"
            variant="info"
            customIcon={<Spinner size="md" aria-label="Waiting" />}
            title="Waiting for the cluster"
          />
        )}
        {reports.map(({ id, variant, title, lines }) => (
          <Alert
            key={id}
            component="p"
            {...{ variant, title }}
            timeout={variant === 'success' && successMs}
            onTimeout={() => dismiss(id)}
            actionClose={<AlertActionCloseButton onClose={() => dismiss(id)} />}
          >
            {lines.length > 0 ? lines.map((line) => <p key={line}>{line}</p>) : undefined}
          </Alert>
        ))}
      </AlertGroup>
    </>
  );
}
