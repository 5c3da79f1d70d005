/** The page as one file: the simulator, or a live cluster if `holdfast ui` serves it. */

import { render } from 'preact';
import { App } from './app.js';
import { hashAddress } from './host.js';
import { followCluster } from './live-cluster.js';
import { connect, connectionOf } from './server.js';
import { startSimulator } from './simulator.js';

const place = document.getElementById('app');

function show(page: preact.VNode): void {
  if (place !== null) render(page, place);
}

connect().then(
  (server) => {
    const connection = server === null || server.kind === 'simulator' ? null : connectionOf(server);
    show(
      <App
        connection={connection}
        address={hashAddress}
        hasLinks={server === null}
        start={(receive) =>
          connection === null ? startSimulator(server, receive) : followCluster(connection, receive)
        }
      />,
    );
  },
  (error: Error) => show(<main class="empty">{error.message}</main>),
);
