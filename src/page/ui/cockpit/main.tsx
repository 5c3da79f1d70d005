/** The page as a Cockpit package. */

// biome-ignore-all assist/source/organizeImports: the base style comes first
import { mount } from '../mount.js';

import { App } from '../app.js';
import { connection } from './cockpit.js';
import { fitIntoShell } from './shell.js';

fitIntoShell();
mount(<App connection={connection} />);
