/** Keeps the simulator's run as a file or a link, and opens another one. It also has the list of keys. */

import { type ChangeEvent, useRef, useState } from 'react';
import { counted } from '../../../core/text.js';
import type { EarlierRun } from '../../simulator/earlier-runs.js';
import { beginMs } from '../../simulator/messages.js';
import { timeText } from '../../text/times.js';
import { Dialog } from '../kit/dialog.js';
import { TextField } from '../kit/fields.js';
import { KeysDialog, useKeys } from '../kit/keys.js';
import { Section } from '../kit/section.js';
import { Alert, Button, CardBody, ExpandableSection } from '../patternfly.js';
import type { SimulatorClient, SimulatorState } from './client.js';
import { discardedBy } from './clock.js';
import { linkTo } from './links.js';

const keys = [
  ['Space', 'Run or pause'],
  ['Comma', 'Go back'],
  ['Full stop', 'Go to the next event'],
  ['1 to 4', 'Choose the speed'],
  ['U', 'Undo Back, Open or New'],
  ['/', 'Filter the resources'],
  ['← →', 'Show the page of the previous or the next node'],
  ['P, N, C, A', 'On the page of a node: break or repair its power, network, corosync or agent'],
  ['M', 'On the page of a node: start or end its maintenance'],
  ['Escape', 'On the page of a resource or a node: go back to the list'],
] as const;

export function Run({ client, state: { served, earlierRuns } }: { client: SimulatorClient; state: SimulatorState }) {
  const input = useRef<HTMLInputElement>(null);
  const [hasKeys, showKeys] = useState(false);
  const [uncopied, setUncopied] = useState<string | null>(null);
  useKeys({ '?': () => showKeys(true) });
  const open = async ({ currentTarget }: ChangeEvent<HTMLInputElement>): Promise<void> => {
    const [file] = currentTarget.files ?? [];
    // Otherwise the same file could not be opened twice.
    currentTarget.value = '';
    if (file === undefined) return;
    await file.text().then(
      (recording) => client.send({ type: 'open', recording, why: 'open' }),
      () => client.notify(`The file ${file.name} cannot be read.`, true),
    );
  };
  const copy = async (): Promise<void> => {
    const link = linkTo(await client.record());
    try {
      await navigator.clipboard.writeText(link);
      client.notify('The link is copied.');
    } catch {
      // Only pages from disk or over HTTPS have a clipboard, and the user may refuse it.
      setUncopied(link);
    }
  };
  return (
    <Section
      title="This run"
      actions={
        <Button variant="link" isInline onClick={() => showKeys(true)}>
          Keyboard shortcuts
        </Button>
      }
    >
      <CardBody className="stack tight">
        {served !== null && served.notes.length > 0 && (
          <Alert isInline variant="warning" component="h3" title="The cluster differs from the directory's files">
            <ul className="stack tight">
              {served.notes.map((note) => (
                <li key={note}>{note}</li>
              ))}
            </ul>
          </Alert>
        )}
        <p className="subtle">
          A recording has the seed and everything that you did, so it always replays the same way.
        </p>
        <div className="row">
          <Button size="sm" variant="secondary" onClick={() => client.record().then(download)}>
            Save
          </Button>
          <Button size="sm" variant="secondary" onClick={() => input.current?.click()}>
            Open
          </Button>
          {/* A command serves its page to one browser alone, so nobody else could open a link. */}
          {served === null && (
            <Button size="sm" variant="secondary" onClick={copy}>
              Copy a link
            </Button>
          )}
          <input ref={input} type="file" accept=".json" hidden onChange={open} />
        </div>
        {earlierRuns.length > 0 && (
          <ExpandableSection toggleText={`Earlier runs (${earlierRuns.length})`}>
            <ul className="stack tight">
              {earlierRuns.toReversed().map((run) => (
                <li key={`${run.recording.seed} ${textOf(run)} ${run.recording.endMs}`}>
                  <Button variant="link" isInline onClick={() => client.returnTo(run)}>
                    {textOf(run)}
                  </Button>
                </li>
              ))}
            </ul>
          </ExpandableSection>
        )}
      </CardBody>
      {hasKeys && <KeysDialog keys={keys} close={() => showKeys(false)} />}
      {uncopied !== null && (
        <Dialog title="Copy this link" close={() => setUncopied(null)}>
          <TextField
            label="Link"
            help="The browser does not let the page copy it."
            value={uncopied}
            set={() => undefined}
          />
        </Dialog>
      )}
    </Section>
  );
}

function textOf({ why, recording: { nodes, actions, endMs } }: EarlierRun): string {
  const done = counted(actions.filter(({ atMs }) => atMs >= beginMs).length, 'action');
  return `Before ${discardedBy[why]}: ${counted(nodes.length, 'node')}, ${done}, at ${timeText({ isLive: false }, endMs - beginMs)}`;
}

function download(recording: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([recording], { type: 'application/json' }));
  link.download = 'holdfast-run.json';
  link.click();
  URL.revokeObjectURL(link.href);
}
