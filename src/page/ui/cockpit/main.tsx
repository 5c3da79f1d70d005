/** The page as a Cockpit package. */

import { render } from 'preact';
import { App } from '../app.js';
import { followCluster } from '../live-cluster.js';
import { address, connection, followTheme } from './cockpit.js';

followTheme();
const place = document.getElementById('app');
if (place !== null)
  render(
    <App
      connection={connection}
      address={address}
      hasLinks={false}
      start={(receive) => followCluster(connection, receive)}
    />,
    place,
  );
