/** Runs systemd-nspawn containers, each through its unit `systemd-nspawn@NAME.service`. */

import * as z from 'zod';
import { HoldfastError } from '../../../core/errors.js';
import type { HostGuest } from '../../../core/protocol/messages.js';
import type { LocatedDisks } from '../../../core/state/disk-locations.js';
import type { ResourceDefinition } from '../../../ports/resource-driver.js';
import type { Bus } from '../dbus/bus.js';
import { busErrors, DBusError } from '../dbus/messages.js';
import { nameOf } from '../outcomes.js';
import { runningContainers } from '../running-guests.js';
import type { Systemd, UnitState } from './systemd.js';
import { locateContainer } from './unit-data.js';
import { UnitDriver, type UnitDriverOptions } from './unit-driver.js';

const machined = 'org.freedesktop.machine1';
const noSuchImage = `${machined}.NoSuchImage`;
const answerMs = 5_000;
/** SIGRTMIN+3, which systemd-nspawn sends to a container's init to request a shutdown. */
const shutDownSignal = 37;

/** A host name, as systemd-nspawn requires: dot-separated labels of letters, digits and inner hyphens. */
const nameRule = /^ct:(?=.{1,64}$)[A-Za-z0-9]+(?:-+[A-Za-z0-9]+)*(?:\.[A-Za-z0-9]+(?:-+[A-Za-z0-9]+)*)*$/;
/**
 * Names that are valid in a unit. A container that was added with one stays manageable, because its unit may run it
 * differently.
 */
const unitNameRule = /^ct:(?!.*\.\.)[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,62}[A-Za-z0-9])?$/;

export interface ContainerDriverOptions extends UnitDriverOptions {
  /** Prefix of /etc and /run, for tests. */
  readonly root?: string;
}

export class ContainerDriver extends UnitDriver {
  override readonly type = 'ct';
  readonly #bus: Bus;
  readonly #root: string;

  constructor(systemd: Systemd, bus: Bus, options: ContainerDriverOptions = {}) {
    super(systemd, options);
    this.#bus = bus;
    this.#root = options.root ?? '/';
  }

  countOtherGuests(managed: readonly ResourceDefinition[]): number {
    const names = new Set(managed.map(({ sid }) => nameOf(sid)));
    return runningContainers(this.controlGroups).filter((name) => !names.has(name)).length;
  }

  async listGuests(): Promise<readonly HostGuest[]> {
    const running = runningContainers(this.controlGroups);
    // Without systemd-machined, only those that run are known.
    const [images = []] = await this.#call('ListImages', '').catch(() => []);
    const names = (images as readonly (readonly [string])[]).map(([name]) => name);
    return [...new Set([...names, ...running])]
      .map((name) => ({ sid: `ct:${name}`, title: '', isRunning: running.includes(name) }))
      .filter(({ sid }) => nameRule.test(sid));
  }

  override async validate(definition: ResourceDefinition): Promise<void> {
    if (!nameRule.test(definition.sid)) throw misnamed(definition.sid);
    await super.validate(definition);
  }

  override hasDisks(): boolean {
    return true;
  }

  override async locateDisks({ sid }: ResourceDefinition): Promise<LocatedDisks> {
    return locateContainer(this.storage, nameOf(sid), await this.#imagePathOf(nameOf(sid)), this.#root);
  }

  /** Returns null if there is no such image, or systemd-machined is missing. */
  async #imagePathOf(name: string): Promise<string | null> {
    try {
      const [path] = z.tuple([z.string()]).parse(await this.#call('GetImage', 's', name));
      const request = { destination: machined, path, interface: 'org.freedesktop.DBus.Properties', member: 'Get' };
      const answer = await this.#bus.call({
        ...request,
        signature: 'ss',
        body: [`${machined}.Image`, 'Path'],
        timeoutMs: answerMs,
      });
      return z.string().parse(answer[0]);
    } catch (error) {
      const isAbsent = error instanceof DBusError && [noSuchImage, busErrors.serviceUnknown].includes(error.errorName);
      if (isAbsent) return null;
      throw error;
    }
  }

  protected override unitOf({ sid, agent, parameters }: ResourceDefinition): string {
    const refuse = (sentence: string) => new HoldfastError('HF_ARGUMENT', `${sid} ${sentence}`);
    if (!unitNameRule.test(sid)) throw misnamed(sid);
    if (agent !== '') throw refuse(`needs no resource agent: omit '${agent}'`);
    const [parameter] = Object.keys(parameters);
    if (parameter === undefined) return `systemd-nspawn@${nameOf(sid)}.service`;
    throw refuse(
      `has no parameter ${parameter}: container settings belong in /etc/systemd/nspawn/${nameOf(sid)}.nspawn`,
    );
  }

  protected override async problemOf({ sid }: ResourceDefinition): Promise<string | null> {
    const name = nameOf(sid);
    try {
      await this.#call('GetImage', 's', name);
    } catch (error) {
      if (error instanceof DBusError && error.errorName === noSuchImage) {
        return `there is no container ${name}: put it in /var/lib/machines/${name}`;
      }
      // systemd-machined may be missing. The start will show whether that matters.
    }
    return null;
  }

  protected override isBeingGuarded({ sub }: UnitState): boolean {
    return sub === 'start-pre';
  }

  /**
   * A container whose init is not listening yet ignores the shutdown request, and systemd-nspawn does not repeat it: a
   * second SIGTERM would make it kill the container.
   */
  protected override async urge({ sid }: ResourceDefinition): Promise<void> {
    await this.#call('KillMachine', 'ssi', nameOf(sid), 'leader', shutDownSignal).catch(() => undefined);
  }

  #call(member: string, signature: string, ...body: readonly unknown[]): Promise<readonly unknown[]> {
    const manager = { destination: machined, path: '/org/freedesktop/machine1', interface: `${machined}.Manager` };
    return this.#bus.call({ ...manager, member, signature, body, timeoutMs: answerMs });
  }
}

function misnamed(sid: string): HoldfastError {
  const rule = "systemd-nspawn accepts letters, digits, and single dots and '-' between them, for example ct:web-1";
  return new HoldfastError('HF_ARGUMENT', `${sid} is not a valid container name: ${rule}`);
}
