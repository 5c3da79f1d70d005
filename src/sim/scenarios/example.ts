/** The example that `holdfast simulate --init` writes: three nodes, six VMs, and a node that loses its network. */

import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { causeOf, codeOf } from './files.js';

const files: Readonly<Record<string, string>> = {
  README: `A working directory of holdfast simulate.

cmdlist                 lists of commands; one list is carried out every 100 seconds, the first after 20
hardware_status         the nodes, optionally with maxcpu (cores) and maxmem (bytes)
service_config          the resources, each with its node and its requested state
manager_status          the state that an earlier manager has left; {} for a new cluster
rules_config            node-affinity and resource-affinity rules
datacenter.cfg          {"crs": {"ha": "static"}, "ha": {"shutdown_policy": "migrate", "freeze-limit": 600}}
static_service_stats    limits of the resources: {"vm:101": {"maxcpu": 4, "maxmem": 8589934592}}
dynamic_service_stats   their current load: {"vm:101": {"cpu": 1.5, "mem": 2147483648}}

Commands:
  power|network NODE on|off           reboot|shutdown|restart-lrm NODE
  cfs NODE rw work|fail               crm NODE enable-node-maintenance|disable-node-maintenance
  crm NODE disarm-ha freeze|ignore    crm NODE arm-ha
  service SID started|stopped|disabled|ignored
  service SID migrate|relocate NODE   service SID stop SECONDS
  service SID add NODE [STATE]        service SID delete
  service SID lock|unlock             delay SECONDS
  pause|resume NODE                   (the whole node with its clocks, like a VM)
  service SID set-static-stats maxcpu CORES maxmem MIB
  service SID set-dynamic-stats cpu CORES mem MIB
`,
  cmdlist: `[
    [ "power node1 on", "power node2 on", "power node3 on" ],
    [ "service vm:104 migrate node1" ],
    [ "network node3 off" ],
    [ "power node3 on" ]
]
`,
  hardware_status: `{
    "node1": { "power": "off", "network": "off" },
    "node2": { "power": "off", "network": "off" },
    "node3": { "power": "off", "network": "off" }
}
`,
  manager_status: '{}\n',
  service_config: `{
    "vm:101": { "node": "node1", "state": "started" },
    "vm:102": { "node": "node1", "state": "started" },
    "vm:103": { "node": "node2", "state": "started" },
    "vm:104": { "node": "node2", "state": "started" },
    "vm:105": { "node": "node3", "state": "started" },
    "vm:106": { "node": "node3", "state": "started" }
}
`,
  rules_config: `resource-affinity: databases-apart
    resources vm:101,vm:103
    affinity negative

node-affinity: prefers-node3
    resources vm:105
    nodes node3
`,
};

/**
 * Writes the example into a new or empty directory, and returns the names of its files.
 * @throws HoldfastError HF_EXISTS if the directory is not empty; HF_OUTPUT if it cannot be written
 */
export async function createScenario(directory: string): Promise<string[]> {
  try {
    await makeDirectory(directory);
    if ((await readdir(directory)).length > 0) {
      throw new HoldfastError('HF_EXISTS', `${directory} is not empty: choose a new directory`);
    }
    // Flag `wx` protects a file that another process has created in the meantime.
    for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text, { flag: 'wx' });
  } catch (error) {
    if (error instanceof HoldfastError) throw error;
    const why =
      codeOf(error) === 'ENOENT' ? 'no directory can be created there: choose another location' : causeOf(error);
    throw new HoldfastError('HF_OUTPUT', `cannot create a scenario in ${directory}: ${why}`);
  }
  return Object.keys(files);
}

/** @throws HoldfastError HF_ARGUMENT if it cannot be read */
export async function isEmpty(directory: string): Promise<boolean> {
  const names = await readdir(directory).catch((error: unknown) => {
    throw new HoldfastError('HF_ARGUMENT', `${directory} cannot be used (${causeOf(error)}): name another directory`);
  });
  return names.length === 0;
}

/**
 * Creates parent directories, too. The option `recursive` of mkdir never returns in Node 20 if the path is below /proc.
 */
async function makeDirectory(directory: string): Promise<void> {
  try {
    await mkdir(directory);
  } catch (error) {
    const parent = dirname(directory);
    if (codeOf(error) === 'EEXIST') return;
    if (codeOf(error) !== 'ENOENT' || parent === directory) throw error;
    await makeDirectory(parent);
    await mkdir(directory);
  }
}
