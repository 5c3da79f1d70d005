/** Starts a new simulated cluster. */

import { type FormEvent, useId, useState } from 'react';
import { firstCluster } from '../../simulator/messages.js';
import { Dialog } from '../kit/dialog.js';
import { TextField } from '../kit/fields.js';
import { Button, Form } from '../patternfly.js';
import type { SimulatorClient } from './client.js';

export function NewCluster({ client }: { client: SimulatorClient }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button size="sm" variant="secondary" onClick={() => setOpen(true)}>
        New
      </Button>
      {isOpen && <NewClusterDialog client={client} close={() => setOpen(false)} />}
    </>
  );
}

function NewClusterDialog({ client, close }: { client: SimulatorClient; close: () => void }) {
  const id = useId();
  const [nodes, setNodes] = useState(String(firstCluster.nodes));
  const [machines, setMachines] = useState(String(firstCluster.machines));
  const start = client.state().served?.start ?? null;
  const submit = (event: FormEvent): void => {
    event.preventDefault();
    client.send({ type: 'new', nodes: Number(nodes), machines: Number(machines) });
    close();
  };
  const restart = (recording: string): void => {
    client.send({ type: 'open', recording, why: 'new' });
    close();
  };
  const buttons = (
    <>
      <Button type="submit" form={id} isDisabled={nodes === '' || machines === ''}>
        Start cluster
      </Button>
      {start !== null && (
        <Button variant="secondary" onClick={() => restart(start)}>
          Use the directory's cluster
        </Button>
      )}
    </>
  );
  return (
    <Dialog title="Start a new cluster" close={close} button={buttons}>
      <p>Undo brings the current run back.</p>
      <Form id={id} isHorizontal noValidate={false} onSubmit={submit}>
        <TextField label="Nodes" help="1 to 32" type="number" min={1} max={32} value={nodes} set={setNodes} />
        <TextField label="VMs" help="0 to 1,000" type="number" min={0} max={1_000} value={machines} set={setMachines} />
      </Form>
    </Dialog>
  );
}
