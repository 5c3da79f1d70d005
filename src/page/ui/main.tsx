import { render } from 'preact';
import { App } from './app.js';
import { catalogueOf, followCluster, incidentSourceOf } from './live-cluster.js';
import { connect } from './server.js';
import { startSimulator } from './simulator.js';

const place = document.getElementById('app');

function show(page: preact.VNode): void {
  if (place !== null) render(page, place);
}

connect().then(
  (server) => {
    if (server === null || server.kind === 'simulator') {
      show(
        <App
          isLive={false}
          hasLinks={server === null}
          mayChange
          catalogue={null}
          diary={null}
          start={(receive) => startSimulator(server, receive)}
        />,
      );
    } else {
      show(
        <App
          isLive
          hasLinks={false}
          mayChange={server.kind === 'live'}
          catalogue={server.kind === 'live' ? catalogueOf(server) : null}
          diary={incidentSourceOf(server)}
          start={(receive) => followCluster(server, receive)}
        />,
      );
    }
  },
  (error: Error) => show(<main class="empty">{error.message}</main>),
);
