/** Queries this node's BMC for its address. This does not work in holdfastd, whose sandbox has no `/dev/ipmi0`. */

import { access } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import { runProcess } from '../os/process.js';
import { agentMessage } from '../os/program-message.js';
import { agentEnvironment } from './installed-agents.js';

export interface OwnBmc {
  readonly address: string;
  /** The cipher suite to log in with, as the parameter of fence_ipmilan; null if the BMC does not list any. */
  readonly cipher: string | null;
}

export interface OwnBmcOptions {
  /** The kernel's connection to the BMC. Default `/dev/ipmi0`. */
  readonly device?: string;
  /** Default `/usr/bin/ipmitool`. */
  readonly ipmitool?: string;
  /** A BMC that is restarting may never answer. For all channels together; default 15 000. */
  readonly timeoutMs?: number;
}

/** In IPMI 2.0, any of the channels 1 to 11 can be a LAN channel. */
const lastChannel = 11;

/** Returns the first LAN channel that has an address. Never rejects. The problem is a sentence with its remedy. */
export async function ownBmc({
  device = '/dev/ipmi0',
  ipmitool = '/usr/bin/ipmitool',
  timeoutMs = 15_000,
}: OwnBmcOptions = {}): Promise<OwnBmc | { readonly problem: string }> {
  const exists = await access(device).then(
    () => true,
    () => false,
  );
  if (!exists) {
    return { problem: `${device} does not exist: if this node has a BMC, run 'modprobe -a ipmi_si ipmi_devintf'` };
  }
  const request = { environment: agentEnvironment, killGraceMs: 0, keepBytes: 16 * 1024, endsGroup: true };
  const restart = "run 'ipmitool mc reset cold', which restarts only the BMC, not the node";
  const deadlineMs = performance.now() + timeoutMs;
  const unconfigured: number[] = [];
  let complaint = '';
  for (let channel = 1; channel <= lastChannel; channel++) {
    const args = ['lan', 'print', String(channel)];
    const end = await runProcess({
      file: ipmitool,
      args,
      timeoutMs: Math.max(1, deadlineMs - performance.now()),
      ...request,
    });
    if (end.kind === 'unstartable') {
      const why = end.code === 'ENOENT' ? 'is not installed' : `cannot be run (${end.code})`;
      return { problem: `${ipmitool} ${why}: run 'apt install ipmitool'` };
    }
    if (end.kind === 'timeout') return { problem: `the BMC did not answer within ${timeoutMs / 1_000} s: ${restart}` };
    const address = settingIn(end.stdout, 'IP Address');
    if (address === undefined) complaint ||= agentMessage(end.stderr, end.stdout);
    else if (!isIPv4(address)) complaint = `its address "${address}" is not understood`;
    else if (address === '0.0.0.0') unconfigured.push(channel);
    else {
      const suites = settingIn(end.stdout, 'RMCP+ Cipher Suites')?.split(',') ?? [];
      return { address, cipher: ['17', '3'].find((suite) => suites.includes(suite)) ?? null };
    }
  }
  if (unconfigured.length === 0) {
    return { problem: `the BMC does not report its address (${complaint || 'no output from ipmitool'}): ${restart}` };
  }
  const command = `'ipmitool lan set CHANNEL ipaddr' (LAN channels: ${unconfigured.join(', ')})`;
  return { problem: `the BMC has no address: give it one in the firmware setup, or with ${command}` };
}

function settingIn(output: string, name: string): string | undefined {
  const line = output.split('\n').find((each) => each.slice(0, each.indexOf(':')).trimEnd() === name);
  return line?.slice(line.indexOf(':') + 1).trim();
}
