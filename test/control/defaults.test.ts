/** Each setting has one default: in `add`, `--unset`, `apply`, `export`, `config`, the help and on the page. */

import t, { type Test } from 'tap';
import { renderResource } from '../../src/cli/resources/config.js';
import { defaultsOf } from '../../src/core/state/defaults.js';
import { type CommonSettings, resourceSettings, settingsOf, showValue } from '../../src/core/state/settings.js';
import { changeFrom, settingRows, shownSetting } from '../../src/page/entered-settings.js';
import { runHoldfast } from '../fixtures/agent/run-holdfast.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

/** A value other than the default for each setting whose row does not list its values. */
const others: Partial<Record<keyof CommonSettings, string>> = {
  group: 'front',
  requires: 'ocf:base',
  after: 'ocf:base',
  probe: 'tcp:192.0.2.1:80',
};

function otherValue(name: keyof CommonSettings, defaults: CommonSettings): string {
  const row = resourceSettings[name];
  if (row.type === 'choice') return row.words.find((word) => word !== defaults[name]) ?? '';
  if (row.type === 'boolean') return showValue(!defaults[name]);
  return others[name] ?? ('max' in row ? String(Number(defaults[name]) + 1) : 'other');
}

function commandsOf(t: Test, cluster: ServedCluster) {
  const run = async (...args: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await cluster.holdfast(...args);
    t.equal(exitCode, 0, `${args.join(' ')} ${stderr}`);
    await cluster.world.runFor(1_000);
    return stdout;
  };
  const settings = (sid: string): CommonSettings => {
    const resource = cluster.world.state.services[sid];
    if (resource === undefined) throw new Error(`there is no ${sid}`);
    return settingsOf(resource);
  };
  return { run, settings };
}

for (const isProxmox of [false, true]) {
  t.test(`every way to a default gives what add gave${isProxmox ? ', on Proxmox VE' : ''}`, async (t) => {
    const drivers = checkingDrivers.map((driver) => ({ ...driver, defaults: defaultsOf(driver.type, isProxmox) }));
    const cluster = await ServedCluster.start(t, isProxmox ? drivers : checkingDrivers);
    const { run, settings } = commandsOf(t, cluster);
    const sid = 'ocf:a';
    await run('groupadd', 'front', '--nodes', 'node1');
    for (const each of ['ocf:base', sid]) await run('add', each, '--agent', 'Dummy', '--state', 'stopped');
    const added = settings(sid);
    const defaults = defaultsOf('ocf', isProxmox);
    t.strictSame(added, defaults);
    t.equal(added.unsharedDisks, 'refuse');
    const exported = await run('export');
    t.match(exported, /\[resources\."ocf:a"\]\nagent = .*\nstate = "stopped"\n\n/, 'the export has no setting');

    const flags = settingRows.map(([name, { flag }]) => `--${flag}=${otherValue(name, defaults)}`);
    await run('set', sid, ...flags);
    const changed = JSON.parse(await run('config', sid, '--json'));
    for (const [name, { flag }] of settingRows) {
      t.notSame(changed[name], added[name], `--${flag} is changed`);
      t.match(renderResource(changed, isProxmox).join('\n'), `${flag} `, 'and config shows it');
      t.not(shownSetting(name, changed, defaults), '', 'as does the page');
    }
    await run('set', sid, ...settingRows.flatMap(([, { flag }]) => ['--unset', flag]));
    t.strictSame(settings(sid), added, '--unset');
    const reset = JSON.parse(await run('config', sid, '--json'));
    t.strictSame(renderResource(reset, isProxmox), renderResource({ ...reset, ...defaults }, isProxmox));
    t.equal(renderResource(reset, isProxmox).filter(Boolean).length, 3, 'config has only the name, agent and state');

    await run('set', sid, ...flags);
    await run('apply', '--yes', cluster.write('cluster.toml', exported));
    t.strictSame(settings(sid), added, 'a file without the keys');

    const emptied = { settings: new Map(settingRows.map(([name]) => [name, ''])), parameters: new Map() };
    const { options, unset } = changeFrom(emptied, changed, defaults);
    t.strictSame({ ...options, group: null }, added, 'empty fields on the page');
    t.equal(unset.length, 1);
  });
}

t.test('the help has each default', async (t) => {
  const help = (await runHoldfast(['add', '--help'])).stdout
    .split(/\n(?= {2}--)/)
    .map((item) => item.replace(/\s+/g, ' '));
  for (const [name, { flag }] of settingRows) {
    const [usual = '', onProxmox] = [false, true].map((isProxmox) => showValue(defaultsOf('vm', isProxmox)[name]));
    const item = help.find((each) => new RegExp(`^ (--\\w+, )?--${flag} `).test(each));
    const [, shown = ''] = /default ([^()]*)\)/.exec(item ?? '') ?? [];
    t.equal(shown, usual === onProxmox ? usual : `${usual}, on Proxmox VE ${onProxmox}`, flag);
  }
});
