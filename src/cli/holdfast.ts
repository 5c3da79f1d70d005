/** The entry point. */

import { runAndExit } from './kit/run.js';
import { addAllCommands } from './program.js';

runAndExit(addAllCommands);
