/** The program with all its commands. */

import type { Command } from 'commander';
import type { Finish } from './kit/command-line.js';
import { runCommand } from './kit/run.js';
import { addClusterCommands, addLocalCommands } from './layout.js';
import { addGroupCommands, addOptionsCommand, addRuleCommands } from './placement/commands.js';
import { addResourceCommands } from './resources/commands.js';
import { addInformationCommands } from './status/commands.js';

export function addAllCommands(program: Command, finish: Finish): void {
  program.commandsGroup('Information:');
  addInformationCommands(program, finish);
  program.commandsGroup('Resources:');
  addResourceCommands(program, finish);
  program.commandsGroup('Placement:');
  addRuleCommands(program, finish);
  addGroupCommands(program, finish);
  program.commandsGroup('Nodes and cluster:');
  addClusterCommands(program, finish);
  addOptionsCommand(program, finish);
  program.commandsGroup('This node:');
  addLocalCommands(program, finish);
}

/** Runs one command in this process, and returns its exit code. */
export function runProgram(name: string, typed: readonly string[]): Promise<number> {
  return runCommand(addAllCommands, name, typed);
}
