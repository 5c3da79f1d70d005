/**
 * Lets a worker use the agent's ports as if they were its own. Data is copied. A function or an instance of a class stays
 * in the agent, and the worker gets a stand-in. So a new method of a driver needs nothing here.
 */

import { definitionFormat } from '../../host/drivers/libvirt/definitions/file-format.js';
import { deepCopy } from './deep-copy.js';
import { errorOf, type Failure, failureOf, type PortRequest, type Reply, type Result } from './messages.js';

/** The worker runs its own copies of these. They have no state, and much to compute. */
const pureModules: readonly object[] = [definitionFormat];

type Reference =
  | { readonly $remote: 'function' | 'object' | 'module'; readonly handle: number }
  | { readonly $remote: 'error'; readonly failure: Failure };

/** Parameters of resources may have any key, but their values are strings. */
function isReference(value: object): value is Reference {
  return '$remote' in value && (typeof Reflect.get(value, 'handle') === 'number' || 'failure' in value);
}

function isData(value: object): boolean {
  const prototypes: unknown[] = [null, Object.prototype, Array.prototype, Map.prototype, Set.prototype];
  return prototypes.includes(Object.getPrototypeOf(value)) || ArrayBuffer.isView(value);
}

/** The agent's side, for one request. */
export class ExportedPorts {
  readonly #held: { readonly value: object; readonly owner: object | null }[] = [];
  readonly #settle: (id: number, result: Result) => void;

  constructor(settle: (id: number, result: Result) => void) {
    this.#settle = settle;
  }

  export(root: unknown, rootOwner: object | null = null): unknown {
    return deepCopy(root, (value, _key, owner): { by: Reference } | undefined => {
      if (value instanceof Error) return { by: { $remote: 'error', failure: failureOf(value) } };
      if (pureModules.includes(value)) return { by: { $remote: 'module', handle: pureModules.indexOf(value) } };
      if (isData(value)) return undefined;
      const handle = this.#held.push({ value, owner: owner ?? rootOwner }) - 1;
      return { by: { $remote: typeof value === 'function' ? 'function' : 'object', handle } };
    });
  }

  serve(request: PortRequest): Reply {
    try {
      const { value = {}, owner } = this.#held[request.handle] ?? {};
      if (request.kind === 'get') return { value: this.export(Reflect.get(value, request.key), value) };
      if (typeof value !== 'function') throw new Error('a worker has called something that is no function');
      const returned: unknown = Reflect.apply(value, owner, request.args);
      if (!(returned instanceof Promise)) return { value: this.export(returned) };
      returned
        .then((each) => ({ value: this.export(each) }))
        .catch((error) => ({ failure: failureOf(error) }))
        .then((result) => this.#settle(request.id, result));
      return 'pending';
    } catch (error) {
      return { failure: failureOf(error) };
    }
  }
}

export interface AgentLine {
  send(request: PortRequest): void;
  /** Blocks until the agent has replied. */
  ask(request: PortRequest): Reply;
}

/** The agent handles all calls that have arrived in one turn, so their number limits the length of that turn. */
const maxCallsAtOnce = 32;

/** The worker's side. */
export class ImportedPorts {
  readonly #line: AgentLine;
  readonly #pending = new Map<number, (result: Result) => void>();
  readonly #unsent: PortRequest[] = [];
  #lastId = 0;

  constructor(line: AgentLine) {
    this.#line = line;
  }

  /** True while a call has not been answered. */
  get isWaiting(): boolean {
    return this.#pending.size > 0;
  }

  import(root: unknown): unknown {
    return deepCopy(root, (value) => {
      if (!isReference(value)) return undefined;
      if (value.$remote === 'error') return { by: errorOf(value.failure) };
      if (value.$remote === 'module') return { by: pureModules[value.handle] };
      return { by: value.$remote === 'function' ? this.#function(value.handle) : this.#object(value.handle) };
    });
  }

  settle(id: number, result: Result): void {
    this.#pending.get(id)?.(result);
    this.#pending.delete(id);
    const next = this.#unsent.shift();
    if (next !== undefined) this.#line.send(next);
  }

  /** Each property is read once for a request. */
  #object(handle: number): object {
    return new Proxy<Record<string | symbol, unknown>>(Object.create(null), {
      get: (known, key) => {
        if (typeof key === 'string' && !(key in known)) {
          const reply = this.#line.ask({ kind: 'get', handle, key });
          known[key] = reply === 'pending' ? undefined : this.#valueOf(reply);
        }
        return known[key];
      },
    });
  }

  /** A call blocks, unless an earlier one has shown that the function returns a promise. */
  #function(handle: number): (...args: unknown[]) => unknown {
    let isAsync = false;
    return (...args) => {
      const request = { kind: 'call', id: ++this.#lastId, handle, args, isBlocking: !isAsync } as const;
      if (isAsync && this.#pending.size >= maxCallsAtOnce) this.#unsent.push(request);
      else if (isAsync) this.#line.send(request);
      else {
        const reply = this.#line.ask(request);
        if (reply !== 'pending') return this.#valueOf(reply);
        isAsync = true;
      }
      const settled = new Promise<Result>((resolve) => this.#pending.set(request.id, resolve));
      return settled.then((result) => this.#valueOf(result));
    };
  }

  #valueOf(result: Result): unknown {
    if ('failure' in result) throw errorOf(result.failure);
    return this.import(result.value);
  }
}
