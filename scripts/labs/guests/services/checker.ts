/** Judges the services from outside: by their processes on this host, and by what their own clients read. */

import assert from 'node:assert/strict';
import { until } from '../../command.js';
import { Sightings } from '../containers/sightings.js';
import { patienceMs } from '../guests.js';
import type { GuestLab } from '../lab.js';
import type { Service } from './rows.js';

export class ServiceChecker {
  readonly #lab: GuestLab;
  readonly #services: readonly Service[];
  readonly #sightings: Sightings;
  /** By name, the numbers whose write was acknowledged. */
  readonly #written = new Map<string, number[]>();
  #next: number;

  /** @param first no node has stored this number or a higher one */
  constructor(lab: GuestLab, services: readonly Service[], first: number) {
    this.#lab = lab;
    this.#services = services;
    this.#next = first;
    this.#sightings = new Sightings(lab, (text) =>
      services.flatMap(({ name, process }) => (process.test(text) ? name : [])),
    );
  }

  end(): void {
    this.#sightings.end();
  }

  nodesOf({ name }: Service): number[] {
    return this.#sightings.nodesOf(name);
  }

  /** From now on, a second copy is a fault. */
  begin(): void {
    this.#sightings.doubles.clear();
    this.#sightings.forget();
  }

  /** Waits until the service answers on that node, checks that it has every write, and makes another one. */
  async expectOn(service: Service, node: number): Promise<void> {
    const { name, read, data } = service;
    const attempt = (script: string) =>
      this.#lab.shell(node, script).then(
        (text) => ({ text }),
        () => null,
      );
    const written = this.#written.get(name) ?? [];
    await until(`${name} to run on node${node} alone`, () => this.nodesOf(service).join() === `${node}`, patienceMs);
    const number = this.#next++;
    if (data) await until(`${name} to take a write`, () => attempt(`set -- ${number}\n${data.write}`), patienceMs);
    const { text } = await until(`${name} to answer on node${node}`, () => attempt(read), patienceMs);
    if (data) this.#written.set(name, [...written, number]);
    const lost = this.#written.get(name)?.filter((each) => !text.split(/\s+/).includes(String(each))) ?? [];
    assert.deepEqual(lost, [], `the writes that ${name} lacks on node${node}`);
  }

  /** Fails if a service has run twice, or if one of those that have to stay was ever seen on another node. */
  judge(staying: readonly Service[], node: number): void {
    assert.deepEqual([...this.#sightings.doubles], [], 'the services that have run twice');
    for (const { name } of this.#services.filter((each) => staying.includes(each)))
      assert.deepEqual([...(this.#sightings.seen.get(name) ?? [node])], [node], `the nodes on which ${name} has run`);
  }
}
