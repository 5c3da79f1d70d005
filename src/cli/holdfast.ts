/** The entry point. Its other name is `ha-manager`, for scripts that were written for Proxmox VE. */

import { basename } from 'node:path';
import { runProgram } from './program.js';

// Without a listener, writing to a closed pipe (`| head -1`) would crash the process with a stack trace.
process.stdout.on('error', () => undefined);
process.stderr.on('error', () => undefined);
const name = basename(process.argv[1] ?? '').startsWith('ha-manager') ? 'ha-manager' : 'holdfast';
const words = process.argv.slice(2);
// Replaces the command line of this process. Every user can read it, and it may contain a password for a resource.
process.title = name;
// Exits immediately, although the connection of a timed-out request may still be open.
void runProgram(name, words).then((exitCode) => process.exit(exitCode));
