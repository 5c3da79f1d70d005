/** Watchdogs without a driver, on imitated boards. */

import t, { type Test } from 'tap';
import { withoutRemedy } from '../../../src/core/problem.js';
import { findWatchdogs } from '../../../src/host/watchdog/devices.js';
import { unloadedDrivers } from '../../../src/host/watchdog/unloaded-drivers.js';
import { fakeRoot, itco, softdog } from '../../fixtures/watchdog/watchdog-trees.js';

/** @param devices names of platform devices, or PCI ids as `vendor device subvendor subdevice` */
function board(t: Test, ...devices: readonly string[]) {
  const tree = fakeRoot(t);
  for (const [slot, name] of devices.entries()) {
    const [vendor, device, subvendor = '15D9', subdevice = '0001'] = name.split(' ');
    const alias = `pci:v0000${vendor}d0000${device}sv0000${subvendor}sd0000${subdevice}bc08sc80i00\n`;
    if (device === undefined) tree.write(`sys/bus/platform/devices/${name}/uevent`, '');
    else tree.write(`sys/bus/pci/devices/0000:00:0${slot}.0/modalias`, alias);
  }
  const found = async () => unloadedDrivers((await findWatchdogs(tree.root)).watchdogs, tree.root);
  return {
    ...tree,
    found,
    modules: async () => (await found()).map(({ module }) => module),
    load: (module: string) => tree.write(`sys/module/${module}/refcnt`, '0\n'),
  };
}

t.test('a chipset watchdog is pointed out until its driver is loaded', async (t) => {
  const devicesByModule = {
    iTCO_wdt: ['iTCO_wdt', 'iTCO_wdt.1.auto'],
    wdat_wdt: ['wdat_wdt'],
    sp5100_tco: ['1002 4385', '1022 780B', '1022 790B', '1D94 790B'],
    hpwdt: ['0E11 B203 103C', '103C 3306 103C', '103C 3306 1590', '1590 0389 1590'],
    i6300esb: ['8086 25AB'],
    sbsa_gwdt: ['sbsa-gwdt.0'],
  };
  for (const [module, devices] of Object.entries(devicesByModule)) {
    for (const device of devices) {
      const { modules, load } = board(t, 'pcspkr', '8086 1237', device);
      t.same(await modules(), [module], device);
      load(module);
      t.same(await modules(), []);
    }
  }
});

t.test('hardware that only raises an alarm, or that its driver refuses, is not pointed out', async (t) => {
  t.same(await board(t).modules(), [], 'without /sys');
  t.same(await board(t, '8086 A13A', 'mlx-wdt.0').modules(), [], 'Intel AMT and Mellanox');
  t.same(await board(t, '103C 3306 103C 1979', '103C 3306 1590 0289', '0E11 B203 0E11').modules(), []);
});

t.test('a driver that has created a watchdog counts as loaded', async (t) => {
  const { core, modules } = board(t, '1022 790B');
  core(0, { ...itco, identity: 'SP5100 TCO timer' }, 'sp5100-tco', 'platform');
  t.same(await modules(), []);
});

t.test('the remedy is to lift the blacklist, or to name the driver on Proxmox VE', async (t) => {
  const { found, write } = board(t, 'ipmi_bmc.0', 'iTCO_wdt');
  t.match((await found())[0], {
    text: /^this node has an Intel chipset watchdog, but its driver iTCO_wdt is not loaded: /,
    remedy: /^run 'modprobe iTCO_wdt', .* remove it from the blacklists/,
  });
  write('usr/sbin/pve-ha-lrm', '');
  t.match(await found(), [
    { remedy: 'set WATCHDOG_MODULE=iTCO_wdt in /etc/default/pve-ha-manager, and reboot' },
    { remedy: /^set WATCHDOG_MODULE=ipmi_watchdog .* no other watchdog driver/ },
  ]);
});

t.test('a BMC that the firmware declares is pointed out, unless it has failed to answer', async (t) => {
  const transports = { 'dmi-ipmi-si.0': 'ipmi_si', 'IPI0001:00': 'ipmi_si', 'dmi-ipmi-ssif.0': 'ipmi_ssif' };
  for (const [device, transport] of Object.entries(transports)) {
    const { found, load } = board(t, device);
    t.match(await found(), [{ module: 'ipmi_watchdog', remedy: `'${transport}' and 'ipmi_watchdog'` }], device);
    load('ipmi_watchdog');
    t.match(await found(), [{ text: `because ${transport} is not loaded` }]);
    load(transport);
    t.same(await found(), []);
  }
});

t.test('ipmi_watchdog has to be loaded before every other driver', async (t) => {
  const { found, core, load } = board(t, 'ipmi_bmc.0');
  load('ipmi_si');
  core(0, itco, 'iTCO_wdt', 'platform');
  const remedy =
    "add 'softdep iTCO_wdt pre: ipmi_si ipmi_watchdog' and 'softdep softdog pre: ipmi_si ipmi_watchdog' to";
  t.match(await found(), [{ text: 'ipmi_watchdog is not loaded', remedy }]);
  core(1, softdog, 'softdog');
  load('ipmi_watchdog');
  t.match(await found(), [{ text: 'cannot register while there is a /dev/watchdog0', remedy }]);
});

t.test('ipmi_watchdog is pointed out until it has its device', async (t) => {
  const { found, core, load, legacy } = board(t, 'ipmi_bmc.0');
  load('ipmi_watchdog');
  core(1, softdog, 'softdog');
  t.same((await found()).map(withoutRemedy), ['ipmi_watchdog is loaded but has created no watchdog']);
  legacy('ipmi_watchdog');
  t.same(await found(), []);
});
