/** Starts the simulator's thread, and passes messages to and from it. */

import { type FromSimulator, firstCluster, type ToSimulator } from '../simulator/messages.js';
import type { Server } from './server.js';

export type Send = (message: ToSimulator) => void;

/** The build inserts the thread's source here. */
declare const workerSource: string;

/** A run is saved after each fault, and at this interval. */
const saveEveryMs = 5_000;

/** @param server saves the run; null if it is not saved */
export function startSimulator(server: Server | null, receive: (message: FromSimulator) => void): Send {
  const url = URL.createObjectURL(new Blob([workerSource], { type: 'text/javascript' }));
  const worker = new Worker(url);
  const fail = (error: Error): void => receive({ type: 'answer', isRefused: true, text: error.message });
  /** The number that the server has given to this page; null if it saves nothing. */
  let owner: number | null = null;
  worker.onmessage = ({ data }: MessageEvent<FromSimulator>) => {
    if (data.type !== 'recording' || data.to !== 'server') {
      receive(data);
      return;
    }
    server?.ask('POST', '/run', { owner, recording: data.recording }).catch((error: Error) => {
      owner = null;
      fail(error);
    });
  };
  worker.onerror = ({ message }) => fail(new Error(`the simulator has failed: ${message}`));
  const send = (message: ToSimulator): void => worker.postMessage(message);
  const save = (): void => {
    if (owner !== null) send({ type: 'save', to: 'server' });
  };
  openFirst(server, send).then((number) => {
    owner = number;
    setInterval(save, saveEveryMs);
  }, fail);
  return (message) => {
    send(message);
    if (message.type === 'act') save();
  };
}

/**
 * Opens the run that the server has saved, the one in the link, or a new one. Resolves with the number for saving it.
 */
async function openFirst(server: Server | null, send: Send): Promise<number | null> {
  // A link has a recording after the #.
  const linked = new URLSearchParams(location.hash.slice(1)).get('run');
  const kept = server === null ? null : ((await server.ask('GET', '/run')) as KeptRun);
  const recording = kept === null ? linked : kept.recording;
  send(recording === null ? { type: 'new', ...firstCluster } : { type: 'open', recording });
  return kept?.isKept ? kept.owner : null;
}

interface KeptRun {
  readonly owner: number;
  readonly isKept: boolean;
  readonly recording: string | null;
}
