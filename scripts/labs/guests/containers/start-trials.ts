/** The types of resources and the ways to start them, as shell scripts for a node. See other-starts.ts. */

import { createHash } from 'node:crypto';
import { idleProgram, image } from './engines.js';

export interface Trial {
  readonly type: string;
  readonly way: Way;
  /** `TYPE-WAY`, which the workload shows to `marks`. */
  readonly name: string;
  readonly sid: string;
  /** More arguments of `holdfast add`. */
  readonly options: string;
  /** For every node. */
  readonly setUp: string;
  /** Keeps it from starting at boot. */
  readonly tearDown: string;
  /** For a node that does not own it. */
  readonly trigger: string;
}

/** `hand`: through what usually runs it. `directly`: past that. */
const ways = ['boot', 'policy', 'timer', 'socket', 'hand', 'directly'] as const;
type Way = (typeof ways)[number];

interface Workload extends Pick<Trial, 'sid'>, Partial<Pick<Trial, 'options' | 'tearDown'>> {
  readonly install: string;
  /** What a timer or a socket would name. Default: a service that runs `hand`. */
  readonly unit?: string;
  /** Sets it up to start at boot. */
  readonly boot: string;
  /** `install` has given it a restart policy. */
  readonly hasPolicy?: true;
  readonly hand: string;
  readonly directly?: string;
}

/** The idle program, QEMU, systemd-nspawn, and a mount. */
export const marks = /done\0(\w+-\w+)\0$|guest=(vm-\w+),|--machine=(ct-\w+)\0|^lab-(\w+-\w+) /gm;

const wanted = '[Install]\nWantedBy=multi-user.target';
const write = (file: string, text: string): string =>
  `mkdir -p "$(dirname ${file})"; cat >${file} <<'END'\n${text}\nEND`;
const unitFile = (unit: string, text: string): string => write(`/etc/systemd/system/${unit}`, text);
const quoted = (name: string): string =>
  idleProgram(name)
    .map((word) => `"${word}"`)
    .join(' ');
const asUnit = (unit: string) => ({
  sid: `unit:${unit}`,
  unit,
  boot: `systemctl enable ${unit}`,
  hand: `systemctl start ${unit}`,
});

const types: Readonly<Record<string, (name: string, way: Way) => Workload>> = {
  service: (name, way) => ({
    ...asUnit(`${name}.service`),
    install: unitFile(
      `${name}.service`,
      `[Service]\nExecStart=${quoted(name)}\nRestart=${way === 'policy' ? 'always' : 'no'}\n${wanted}`,
    ),
    hasPolicy: true,
    directly: `systemd-run ${quoted(name)}`,
  }),
  mount: (name, way) => ({
    ...asUnit(`mnt-${way}.mount`),
    install: unitFile(`mnt-${way}.mount`, `[Mount]\nWhat=lab-${name}\nWhere=/mnt/${way}\nType=tmpfs\n${wanted}`),
    directly: `mount -t tmpfs lab-${name} /mnt/${way}`,
  }),
  compose: (name, way) => {
    const restart = way === 'boot' ? 'always' : 'unless-stopped';
    const services = { web: { image, network_mode: 'host', command: idleProgram(name), restart } };
    return {
      sid: `compose:${name}`,
      options: `directory=/srv/${name}`,
      install: write(`/srv/${name}/compose.yaml`, JSON.stringify({ services })),
      boot: ':',
      hasPolicy: true,
      hand: `docker compose --project-directory /srv/${name} start`,
      directly: `docker compose --project-directory /srv/${name} up --detach`,
    };
  },
  docker: (name, way) => {
    const run = `docker run --name ${name} --network host --restart ${way === 'policy' ? 'always' : 'no'} ${image} ${quoted(name)}`;
    const remove = `docker rm --force ${name}`;
    const commands = `ExecStartPre=${remove}\nExecStart=${run}\nExecStop=-docker stop ${name}\nExecStopPost=${remove}`;
    return {
      ...asUnit(`${name}.service`),
      install: unitFile(
        `${name}.service`,
        `[Unit]\nRequires=docker.service\nAfter=docker.service\n[Service]\n${commands}\n${wanted}`,
      ),
      hasPolicy: true,
      directly: `docker start ${name}`,
    };
  },
  quadlet: (name, way) => {
    const more = { boot: wanted, policy: '[Service]\nRestart=always' }[way as string] ?? '';
    return {
      ...asUnit(`${name}.service`),
      install: write(
        `/etc/containers/systemd/${name}.container`,
        `[Container]\nImage=${image}\nNetwork=host\nExec=${quoted(name)}\n${more}`,
      ),
      boot: ':',
      hasPolicy: true,
      directly: `podman run --detach --network host ${image} ${quoted(name)}`,
    };
  },
  ct: (name) => ({
    ...asUnit(`systemd-nspawn@${name}.service`),
    sid: `ct:${name}`,
    options: '--unshared-disks replicated --stop-timeout 5',
    install: `cp --archive /srv/guests/container /var/lib/machines/${name}`,
    tearDown: `systemctl disable systemd-nspawn@${name}`,
    hand: `machinectl start ${name}`,
  }),
  vm: (name) => {
    const uuid = createHash('md5').update(name).digest('hex');
    const xml = `<domain type='qemu'><name>${name}</name><uuid>${uuid}</uuid><memory unit='MiB'>32</memory><os><type arch='x86_64'>hvm</type></os></domain>`;
    return {
      sid: `vm:${name}`,
      options: '--stop-timeout 1',
      install: `${write(`/srv/${name}.xml`, xml)}\nvirsh define /srv/${name}.xml`,
      boot: `virsh autostart ${name}`,
      tearDown: `virsh autostart --disable ${name}`,
      hand: `virsh start ${name} || virsh create /srv/${name}.xml`,
    };
  },
  ocf: (name, way) => ({
    sid: `ocf:${name}`,
    options: `--agent Filesystem device=lab-${name} directory=/mnt/ocf${way} fstype=tmpfs`,
    install: `mkdir /mnt/ocf${way}`,
    boot: `echo 'lab-${name} /mnt/ocf${way} tmpfs defaults' >>/etc/fstab`,
    tearDown: `sed -i /lab-${name}/d /etc/fstab`,
    hand: `mount -t tmpfs lab-${name} /mnt/ocf${way}`,
  }),
};

/** Returns null if the type cannot be started that way. */
function startOf(name: string, way: Way, workload: Workload): Pick<Trial, 'setUp' | 'trigger'> | null {
  const { unit = `${name}-starter.service`, boot, hasPolicy, hand, directly } = workload;
  const starter = workload.unit
    ? ':'
    : unitFile(unit, `[Unit]\nAfter=docker.service\n[Service]\nType=oneshot\nExecStart=sh -c '${hand}'`);
  const enabled = (file: string, text: string) =>
    `${starter}\n${unitFile(file, `${text}\n${wanted}`)}\nsystemctl enable ${file}`;
  const automount = {
    setUp: enabled(`mnt-${way}.automount`, `[Automount]\nWhere=/mnt/${way}`),
    trigger: `timeout 3 ls /mnt/${way}/`,
  };
  const socket = {
    setUp: enabled(`${name}.socket`, `[Socket]\nListenFIFO=/run/${name}\nService=${unit}`),
    trigger: `timeout 3 sh -c 'echo >/run/${name}'`,
  };
  return {
    boot: { setUp: boot, trigger: ':' },
    policy: hasPolicy ? { setUp: ':', trigger: ':' } : null,
    timer: { setUp: enabled(`${name}.timer`, `[Timer]\nOnActiveSec=1\nAccuracySec=1\nUnit=${unit}`), trigger: ':' },
    socket: unit.endsWith('.mount') ? automount : socket,
    hand: { setUp: ':', trigger: hand },
    directly: directly === undefined ? null : { setUp: ':', trigger: directly },
  }[way];
}

export const trials: readonly Trial[] = Object.entries(types).flatMap(([type, workloadOf]) =>
  ways.flatMap((way) => {
    const name = `${type}-${way}`;
    const workload = workloadOf(name, way);
    const { sid, install, options = '', tearDown = ':' } = workload;
    const start = startOf(name, way, workload);
    return start === null
      ? []
      : { type, way, name, sid, options, tearDown, ...start, setUp: `${install}\n${start.setUp}` };
  }),
);
