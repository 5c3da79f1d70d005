/** The entry point of `holdfast status`, which is called most often. Its bundle is a tenth of the whole program's. */

import { runAndExit } from './kit/run.js';
import { addStatusCommand } from './status/status-command.js';

runAndExit(addStatusCommand);
