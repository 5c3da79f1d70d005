/** The page as one file: the simulator, or a live cluster if `holdfast ui` serves it. */

// biome-ignore-all assist/source/organizeImports: the base style comes first
import { mount } from './mount.js';

import { App } from './app.js';
import { InvalidLink } from './empty-states.js';
import { connect, connectionOf } from './server.js';
import { Simulator } from './simulator/simulator.js';

connect().then(
  (server) =>
    mount(
      server === null || server.kind === 'simulator' ? (
        <Simulator server={server} />
      ) : (
        <App connection={connectionOf(server)} />
      ),
    ),
  ({ message }: Error) => mount(<InvalidLink why={message} />),
);
