/** Runs the recipes of holdfast-containers(7) with the real Podman and Docker. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root, until } from '../../command.js';
import type { Step } from '../../steps.js';
import { patienceMs } from '../guests.js';
import type { GuestLab } from '../lab.js';
import { image, setUpEngines, writeOnAll } from './engines.js';

const sid = 'unit:web.service';
const unitFile = '/etc/systemd/system/web.service';
/** As published files have, it has a restart policy. */
const composeFile = `services:\n  web:\n    image: ${image}\n    network_mode: host\n    restart: unless-stopped\n`;

function recipes() {
  const manual = readFileSync(join(root, 'src/man/holdfast-containers.7.md'), 'utf8');
  const [quadlet = '', docker = '', compose = ''] = [...manual.matchAll(/```ini\n(.*?)```/gs)].map(([, text]) => text);
  return [
    { name: 'Quadlet', engine: 'podman', file: '/etc/containers/systemd/web.container', text: quadlet },
    { name: 'Docker', engine: 'docker', file: unitFile, text: docker },
    { name: 'Docker Compose', engine: 'docker', file: unitFile, text: compose },
  ];
}

export async function containers(lab: GuestLab, step: Step): Promise<void> {
  const nodes = [1, 2];
  const sh = async (node: number, script: string) => (await lab.shell(node, script)).trim();
  const reload = () => Promise.all(lab.machines.map((node) => sh(node, 'systemctl daemon-reload')));
  const pidOn = (node: number) => sh(node, "pgrep --oldest --full '^/bin/sh .* lab-web$' || :");
  const expectOn = async (...expected: readonly number[]) => {
    const found = (await Promise.all(nodes.map(async (node) => ((await pidOn(node)) === '' ? [] : node)))).flat();
    if (found.join() !== expected.join()) throw new Error(`the container runs on the nodes [${found}]`);
  };
  await step('Podman and Docker get an image', () => setUpEngines(lab));
  writeOnAll(lab, '/srv/web/compose.yaml', composeFile);
  for (const { name, engine, file, text } of recipes()) {
    await step(`${name}: the container starts, moves, and is restarted after a crash`, async () => {
      writeOnAll(lab, file, text);
      await reload();
      const said = await sh(1, `holdfast add ${sid} --node node1 --wait 2>&1`);
      if (said.includes('warning')) throw new Error(`the recipe gets a warning: ${said}`);
      await until('the container', async () => (await pidOn(1)) !== '', patienceMs);
      await sh(1, `holdfast relocate ${sid} node2 --wait`);
      await until('the container', async () => (await pidOn(2)) !== '', patienceMs);
      await expectOn(2);
      const policies = "docker ps --quiet | xargs -r docker inspect --format '{{.HostConfig.RestartPolicy.Name}}'";
      await until('its policy to go', async () => ['', 'no'].includes(await sh(2, policies)), patienceMs);
      const crashed = await pidOn(2);
      await sh(2, `kill -KILL ${crashed}`);
      await until('a restart', async () => ![crashed, ''].includes(await pidOn(2)), patienceMs);
      await expectOn(2);
    });
    if (engine === 'docker') {
      await step(`${name}: it starts nowhere else while Docker cannot stop it`, async () => {
        await sh(2, `holdfast set ${sid} --on-stop-failure error`);
        const broken = '/usr/local/bin/docker';
        await sh(
          2,
          `printf '#!/bin/sh\\nexit 1\\n' >${broken}; chmod +x ${broken}; kill -STOP $(systemctl show --value -p MainPID docker)`,
        );
        await sh(
          2,
          `mkdir -p /run/systemd/system/web.service.d; printf '[Service]\\nTimeoutStopSec=3\\n' >/run/systemd/system/web.service.d/lab.conf; systemctl daemon-reload`,
        );
        const code = await sh(1, `holdfast relocate ${sid} node1 --wait >/dev/null 2>&1 || echo $?`);
        if (code !== '1') throw new Error(`the move has exited with ${code || 0}`);
        await expectOn(2);
        await sh(
          2,
          `rm -r ${broken} /run/systemd/system/web.service.d; kill -CONT $(systemctl show --value -p MainPID docker)`,
        );
        await sh(
          2,
          'docker ps --all --quiet | xargs --no-run-if-empty docker rm --force || :; systemctl reset-failed web',
        );
        await sh(1, `holdfast disable ${sid} --wait`);
      });
    }
    await step(`${name}: it is removed, and nothing is left`, async () => {
      await sh(1, `holdfast remove ${sid} --wait`);
      await expectOn();
      for (const node of lab.machines) await sh(node, `rm ${file}`);
      await reload();
    });
  }
}
