/** Saves the simulator's run, or starts a new one. */

import type { ToSimulator } from '../../simulator/messages.js';
import { fieldOf, submitting } from '../forms/forms.js';

type Send = (message: ToSimulator) => void;

export interface RunProps {
  /** A link to a run can be opened only where the page is not served to one browser alone. */
  readonly hasLinks: boolean;
  readonly send: Send;
  readonly save: (then: (text: string) => void) => void;
}

export function Recording({ hasLinks, send, save }: RunProps) {
  return (
    <>
      <p class="muted">A recording has the seed and everything that you did, so it always replays the same way.</p>
      <p class="buttons">
        <button type="button" onClick={() => save(download)}>
          Save
        </button>
        <label class="button">
          Open
          <input type="file" class="unseen" accept=".json" onChange={(event) => open(event.currentTarget, send)} />
        </label>
        {hasLinks && (
          <button
            type="button"
            onClick={() =>
              save((recording) => {
                location.hash = `run=${encodeURIComponent(recording)}`;
                void navigator.clipboard?.writeText(location.href);
              })
            }
          >
            Copy a link
          </button>
        )}
      </p>
    </>
  );
}

function download(recording: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([recording], { type: 'application/json' }));
  link.download = 'holdfast-run.json';
  link.click();
  URL.revokeObjectURL(link.href);
}

function open(input: HTMLInputElement, send: Send): void {
  const [file] = input.files ?? [];
  file?.text().then((recording) => send({ type: 'open', recording }));
  input.value = '';
}

/** Starts a new cluster, unless the user wants to keep the current one. */
export function restart(size: { readonly nodes: number; readonly machines: number }, send: Send): void {
  if (confirm('Start a new cluster? The current run is lost unless you have saved it.')) send({ type: 'new', ...size });
}

export function NewCluster({ send }: { send: Send }) {
  return (
    <form
      onSubmit={submitting((form) =>
        restart({ nodes: Number(fieldOf(form, 'nodes')), machines: Number(fieldOf(form, 'machines')) }, send),
      )}
    >
      <label>
        Nodes <input type="number" name="nodes" min="1" max="32" placeholder="5" required />
      </label>
      <label>
        VMs <input type="number" name="machines" min="0" max="1000" placeholder="20" required />
      </label>
      <button type="submit">Start</button>
    </form>
  );
}
