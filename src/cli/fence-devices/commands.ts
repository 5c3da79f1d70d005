/** Declares `holdfast fence`. */

import { type Command, Option } from 'commander';
import { HoldfastError } from '../../core/errors.js';
import { limits } from '../../core/state/cluster-state.js';
import { segment } from '../kit/agent-client.js';
import {
  changeOptions,
  changing,
  collect,
  common,
  type Finish,
  parseInteger,
  parsePairs,
  parseUnset,
  run,
  withTimeout,
  withUnset,
} from '../kit/command-line.js';
import { readParameters } from '../kit/parameters.js';
import { readSecrets } from '../kit/question.js';

interface DeviceOptions {
  readonly level?: number;
  readonly secret?: readonly string[];
  readonly from?: readonly string[];
}

function levelOption(description: string): Option {
  return new Option('--level <number>', description).argParser((text) =>
    parseInteger('--level', text, 1, limits.fenceLevel),
  );
}

const secretOption = (): Option =>
  new Option(
    '--secret <name>',
    'prompt for the value of this parameter, without echoing it; may be repeated',
  ).argParser(collect);

async function parametersOf(
  typed: readonly string[],
  { secret = [], from = [] }: DeviceOptions,
): Promise<Record<string, string>> {
  return {
    ...parsePairs('parameter', [...typed, ...(await readParameters(from, 'certificate'))]),
    ...(await readSecrets(secret)),
  };
}

export function addFenceCommands(program: Command, finish: Finish): void {
  const fence = program
    .command('fence')
    .description('manage the fence (STONITH) devices that power nodes off, such as BMCs and hypervisors');
  fence
    .command('list')
    .alias('status')
    .description('show the fence devices, and whether they work')
    .action(async (_options, command: Command) =>
      finish(await (await import('./list.js')).listFenceDevices(common(command))),
    );
  fence
    .command('check [node]')
    .description('ask the fence devices for the power state now')
    .action(async (node: string | undefined, _options, command: Command) =>
      finish(await (await import('./list.js')).checkFenceDevices(node, common(command))),
    );
  addScan(fence, finish);
  addDeviceCommands(fence, finish);
  addValidate(fence, finish);
}

function addScan(fence: Command, finish: Finish): void {
  withTimeout(fence.command('scan [name=value...]'))
    .description("find this node's BMC, or the VMs of all nodes on their hypervisor")
    .option('--add', 'add it, with parameters such as username=USER; asks for the password unless that is given')
    .option('--ssh', 'also find the BMCs of the other nodes, over ssh as root')
    .addOption(
      new Option('--libvirt <[user@]host,...>', 'the nodes are VMs on these hosts; logs in with ssh').conflicts('ssh'),
    )
    .addOption(
      new Option('--proxmox-ve <host,...>', 'the nodes are VMs in this cluster; needs username=TOKEN-ID').conflicts([
        'ssh',
        'libvirt',
      ]),
    )
    .option('--from <name=file>', 'a parameter whose value is in a file; may be repeated', collect)
    .action(async (typed: readonly string[], { add, ssh, libvirt, proxmoxVe, from = [] }, command: Command) => {
      const given = await parametersOf(typed, { from });
      if (libvirt !== undefined || proxmoxVe !== undefined) {
        const [{ scanHypervisor }, site] = [
          await import('./scan-hypervisor.js'),
          await siteOf(libvirt, proxmoxVe, given),
        ];
        return finish(await scanHypervisor(site, { ...changeOptions(command), add: add === true }));
      }
      if (add !== true && Object.keys(given).length > 0)
        throw new HoldfastError('HF_ARGUMENT', 'parameters are used only to add the BMC: add --add');
      if (add === true && !('username' in given || 'login' in given))
        throw new HoldfastError('HF_ARGUMENT', '--add needs a BMC user that may control the power: add username=USER');
      const hasPassword = 'password' in given || 'passwd' in given;
      const withPassword = async () => ({ ...given, ...(await readSecrets(hasPassword ? [] : ['password'])) });
      const options = { ...changeOptions(command), ssh: ssh === true, add: add === true ? withPassword : null };
      finish(await (await import('./scan.js')).scanFence(options));
    });
}

async function siteOf(libvirt: string | undefined, proxmoxVe: string, given: Readonly<Record<string, string>>) {
  if (libvirt !== undefined) return new (await import('./libvirt-site.js')).LibvirtSite(libvirt, given);
  const secret = await readSecrets('username' in given && !('password' in given) ? ['password'] : []);
  return new (await import('./proxmox-site.js')).ProxmoxSite(proxmoxVe, { ...given, ...secret });
}

function addValidate(fence: Command, finish: Finish): void {
  withTimeout(
    fence
      .command('validate [node]')
      .description('evacuate a node and power-cycle it, to prove that its fence devices work')
      .addOption(levelOption('only the devices of this level'))
      .addOption(
        new Option('--all', 'each node with unvalidated devices in turn, and this one last').conflicts('level'),
      )
      .option('--yes', 'do not ask before the node is powered off'),
  ).action(async (node: string | undefined, { level, all, yes, timeout }, command: Command) => {
    if ((node === undefined) !== (all === true)) throw new HoldfastError('HF_ARGUMENT', 'name one node, or use --all');
    const { validateAllFences, validateFence } = await import('./validate.js');
    const options = { ...common(command), yes: yes === true, timeoutMs: timeout };
    if (node === undefined) finish(await validateAllFences(options));
    else finish(await validateFence(node, level === undefined ? options : { ...options, level }));
  });
}

function addDeviceCommands(fence: Command, finish: Finish): void {
  changing(fence, 'add <node> <name=value...>', 'add a device that powers this node off')
    .option('--agent <name>', 'the fence agent, or libvirt or proxmox-ve', 'fence_ipmilan')
    .addOption(levelOption('the lowest level is used first; all devices of a level are used together').default(1))
    .addOption(secretOption())
    .option('--from <name=file>', 'a parameter whose value is in a file; may be repeated', collect)
    .action(async (node: string, typed: readonly string[], options, command: Command) => {
      const { agent, level } = options;
      const body = { node, agent, level, parameters: await parametersOf(typed, options) };
      finish(await run(command, { path: '/v1/fence-devices', body, done: (id) => `${id} was added` }));
    });
  withUnset(changing(fence, 'set <device> [name=value...]', 'change a device, such as node3/1'), 'a parameter')
    .addOption(levelOption('the new level'))
    .addOption(secretOption())
    .option('--from <name=file>', 'a parameter whose value is in a file; may be repeated', collect)
    .action(async (id: string, typed: readonly string[], options, command: Command) => {
      const { level } = options;
      const changes = { parameters: await parametersOf(typed, options), unset: parseUnset(options) ?? [] };
      const body = level === undefined ? changes : { ...changes, level };
      finish(await run(command, { path: `/v1/fence-devices/${segment(id)}`, body, done: () => `${id} was changed` }));
    });
  changing(fence, 'remove <device>', 'remove a device').action(async (id: string, _options, command: Command) => {
    const path = `/v1/fence-devices/${segment(id)}/remove`;
    finish(await run(command, { path, body: {}, done: () => `${id} was removed` }));
  });
}
