/** A container as Docker and Podman describe it. */

import * as z from 'zod';

export type Engine = 'docker' | 'podman';

export interface Mount {
  /** `bind` and `volume` may have data. */
  readonly type: string;
  /** A path, or the name of a volume. Empty for an anonymous one. */
  readonly source: string;
  readonly target: string;
  readonly isReadOnly: boolean;
}

const instant = z.string().transform((each) => Math.max(0, Date.parse(each)));
const anonymousName = /^[0-9a-f]{64}$/;

const mountSchema = z
  .object({
    Type: z.string(),
    Name: z.string().nullish(),
    Source: z.string(),
    Destination: z.string(),
    RW: z.boolean(),
  })
  .transform(
    ({ Type, Name, Source, Destination, RW }): Mount => ({
      type: Type,
      source: Type === 'volume' ? (Name ?? '').replace(anonymousName, '') : Source,
      target: Destination,
      isReadOnly: !RW,
    }),
  );

export const containerSchema = z
  .object({
    Id: z.string(),
    Name: z.string(),
    Image: z.string(),
    RestartCount: z.int(),
    State: z.object({
      Running: z.boolean(),
      Restarting: z.boolean(),
      OOMKilled: z.boolean(),
      ExitCode: z.int(),
      StartedAt: instant,
      FinishedAt: instant,
      Health: z.object({ Status: z.string() }).nullish(),
    }),
    Config: z.object({
      Image: z.string(),
      Labels: z.record(z.string(), z.string()).nullable(),
      StopTimeout: z.int().nullish(),
    }),
    HostConfig: z.object({
      RestartPolicy: z.object({ Name: z.string() }).nullish(),
      PortBindings: z.looseObject({}).nullish(),
    }),
    Mounts: z.array(mountSchema).nullish(),
    NetworkSettings: z.object({ Networks: z.looseObject({}).nullish() }).nullish(),
  })
  .transform(({ Id, Name, Image, RestartCount, State, Config, HostConfig, Mounts, NetworkSettings }) => ({
    id: Id,
    name: Name.replace(/^\//, ''),
    labels: Config.Labels ?? {},
    /** The reference that it was created from, and the id that this stood for then. */
    image: Config.Image,
    imageId: bareId(Image),
    mounts: Mounts ?? [],
    networks: Object.keys(NetworkSettings?.Networks ?? {}),
    /** Also while it is paused, or waits for a restart by its policy. */
    isActive: State.Running,
    isRestarting: State.Restarting,
    /** `starting`, `healthy` or `unhealthy`. Empty if it has no health check. */
    health: State.Health?.Status.replace('none', '') ?? '',
    /** By its policy. Any other start resets it. */
    restarts: RestartCount,
    policy: HostConfig.RestartPolicy?.Name || 'no',
    hasPorts: Object.keys(HostConfig.PortBindings ?? {}).length > 0,
    /** Of the last run, until the next one begins. */
    exitCode: State.ExitCode,
    lackedMemory: State.OOMKilled,
    /** Wall clock; 0 for never. */
    startedMs: State.StartedAt,
    endedMs: State.FinishedAt,
    /** From the stop signal until SIGKILL. Negative: no limit. */
    graceS: Config.StopTimeout ?? 10,
  }));

export type Container = z.output<typeof containerSchema>;

/** Only Docker puts the name of the hash in front of an id. */
export function bareId(id: string): string {
  return id.replace(/^sha256:/, '');
}
