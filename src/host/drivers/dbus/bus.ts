/**
 * A message bus, such as the system bus, over which Holdfast talks to systemd, machined and libvirt.
 *
 * Every call settles: with its reply, at its deadline, or when the connection is lost. A hung D-Bus service blocks only
 * its own calls.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Connection } from './connection.js';
import { busErrors, DBusError, type Message, type Method, theBus, UnreadableReply } from './messages.js';

export interface BusOptions {
  /** Default `/run/dbus/system_bus_socket`. */
  readonly socketPath?: string;
  /** Timeout for connecting and authenticating, milliseconds. Default 5 000. */
  readonly connectMs?: number;
  /** Delay between connection attempts, milliseconds. Default 1 000. */
  readonly pauseMs?: number;
}

export interface Call extends Method {
  /** The call fails after this time, whether it has been sent or not. */
  readonly timeoutMs: number;
}

/** A subscription to the signals of one interface of a service. */
export interface Watch {
  /** The name of the service, such as `org.freedesktop.systemd1`. */
  readonly sender: string;
  readonly interface: string;
  /** Default: all signals of the interface. */
  readonly member?: string;
  /** Only signals with this string as their first argument. */
  readonly about?: string;
  readonly onSignal: (member: string, body: readonly unknown[], path: string) => void;
  /**
   * Signals may have been missed, because the connection is new or the service has just started. The listener must poll
   * again.
   */
  readonly onRenewed: () => void;
}

/**
 * The limit on outstanding calls per service. libvirt-dbus stops answering all clients after twelve; the bus accepts
 * 128 per client, across all services.
 */
const maxUnanswered = 8;
/** The limit on queued calls per service. */
const maxWaiting = 10_000;
const maxTimeoutMs = 2 ** 31 - 1;

interface PendingCall {
  readonly call: Call;
  readonly resolve: (values: readonly unknown[]) => void;
  readonly reject: (error: DBusError) => void;
}

/** The calls to one service. */
interface Lane {
  /** In send order. */
  readonly waiting: Set<PendingCall>;
  /**
   * Calls that were sent and not answered. Abandoned calls count too, because the service may still be working on them.
   */
  unanswered: number;
}

export class Bus {
  readonly #socketPath: string;
  readonly #connectMs: number;
  readonly #pauseMs: number;
  readonly #watches = new Set<Watch>();
  /** Keyed by service name. */
  readonly #lanes = new Map<string, Lane>();
  /** Unanswered calls, by serial number. */
  readonly #sent = new Map<number, PendingCall>();
  /** The unique names of the watched services. Signals carry these as their sender. */
  readonly #owners = new Map<string, string>();
  #connection: Connection | null = null;
  #isConnecting = false;
  #isClosed = false;
  /** There has been a connection. */
  #wasConnected = false;
  /** Why there is no connection. */
  #problem = '';

  constructor({ socketPath, connectMs, pauseMs }: BusOptions = {}) {
    this.#socketPath = socketPath ?? '/run/dbus/system_bus_socket';
    this.#connectMs = connectMs ?? 5_000;
    this.#pauseMs = pauseMs ?? 1_000;
  }

  /**
   * Calls a method, and resolves with the values of its reply, with variants unwrapped. Rejects with a DBusError.
   *
   * The first call connects to the bus. If there is no bus, it fails at once with `busErrors.noServer`. If there has
   * been one, calls wait for it until their deadline. A call that was in flight when the connection was lost fails with
   * `busErrors.disconnected`, and may have taken effect.
   */
  call(call: Call): Promise<readonly unknown[]> {
    return new Promise((resolve, reject) => {
      const lane = this.#laneOf(call.destination);
      if (this.#isClosed || lane.waiting.size >= maxWaiting) {
        const reason = this.#isClosed ? 'the connection was closed' : `${maxWaiting} calls are already queued`;
        reject(new DBusError(busErrors.limitsExceeded, reason, call));
        return;
      }
      const end = () => {
        clearTimeout(timer);
        lane.waiting.delete(pending);
      };
      const pending: PendingCall = {
        call,
        resolve: (values) => {
          end();
          resolve(values);
        },
        reject: (error) => {
          end();
          reject(error);
        },
      };
      const timer = setTimeout(() => this.#giveUp(pending, lane), Math.min(call.timeoutMs, maxTimeoutMs));
      lane.waiting.add(pending);
      this.#send(lane);
    });
  }

  /** Connects to the bus if necessary, and subscribes. */
  watch(watch: Watch): void {
    this.#watches.add(watch);
    if (this.#connection === null) this.#connect();
    else this.#listen(this.#connection, watch);
  }

  /** Closes the connection. All calls fail. */
  close(): void {
    this.#isClosed = true;
    this.#connection?.close('closed by this process');
    this.#rejectWaiting(busErrors.disconnected, 'the connection was closed');
  }

  // ---- the connection ----

  /** Maintains a connection. Gives up only if there has never been one, and there are no signal subscriptions. */
  async #connect(): Promise<void> {
    if (this.#isConnecting) return;
    this.#isConnecting = true;
    while (!this.#isClosed) {
      try {
        await this.#serve(await Connection.open(this.#socketPath, this.#connectMs));
      } catch (error) {
        this.#problem = `${this.#socketPath}: ${(error as Error).message}`;
        if (!this.#wasConnected) {
          this.#rejectWaiting(busErrors.noServer, `D-Bus is not available (${this.#problem}): install and start dbus`);
        }
      }
      if (!this.#wasConnected && this.#watches.size === 0) break;
      await sleep(this.#pauseMs, undefined, { ref: false });
    }
    this.#isConnecting = false;
  }

  /** Uses a connection until it ends. */
  async #serve(connection: Connection): Promise<void> {
    if (this.#isClosed) return connection.close('');
    this.#connection = connection;
    this.#wasConnected = true;
    for (const watch of this.#watches) this.#listen(connection, watch);
    for (const lane of this.#lanes.values()) this.#send(lane);
    this.#problem = await connection.receive((message) => this.#take(message));
    this.#connection = null;
    this.#owners.clear();
    for (const lane of this.#lanes.values()) lane.unanswered = 0;
    const lost = [...this.#sent.values()];
    this.#sent.clear();
    const reason = `the connection to the bus was lost (${this.#problem}), so the outcome is unknown`;
    for (const { call, reject } of lost) reject(new DBusError(busErrors.disconnected, reason, call));
  }

  #take(message: Message): void {
    if (message.type === 'signal') this.#dispatchSignal(message);
    else if (message.type === 'reply' || message.type === 'error') this.#settle(message);
  }

  // ---- calls ----

  #laneOf(destination: string): Lane {
    const known = this.#lanes.get(destination);
    if (known !== undefined) return known;
    const lane = { waiting: new Set<PendingCall>(), unanswered: 0 };
    this.#lanes.set(destination, lane);
    return lane;
  }

  #send(lane: Lane): void {
    if (this.#connection === null) {
      this.#connect();
      return;
    }
    for (const pending of lane.waiting) {
      if (lane.unanswered >= maxUnanswered) return;
      lane.waiting.delete(pending);
      try {
        this.#sent.set(this.#connection.send(pending.call), pending);
        lane.unanswered++;
      } catch (error) {
        pending.reject(error as DBusError);
      }
    }
  }

  #settle(message: Message): void {
    const pending = this.#sent.get(message.replySerial);
    if (pending === undefined) return;
    const { call } = pending;
    this.#sent.delete(message.replySerial);
    try {
      const values = message.body();
      if (message.type === 'reply') pending.resolve(values);
      else pending.reject(new DBusError(message.errorName, String(values[0] ?? ''), call));
    } catch (error) {
      const reason = `its reply cannot be decoded: ${(error as Error).message}`;
      pending.reject(new UnreadableReply(busErrors.limitsExceeded, reason, call));
    }
    const lane = this.#laneOf(call.destination);
    lane.unanswered--;
    this.#send(lane);
  }

  #giveUp(pending: PendingCall, lane: Lane): void {
    const { call } = pending;
    const wasSent = !lane.waiting.has(pending);
    if (this.#connection === null && !wasSent) {
      const reason = `the bus is unreachable (${this.#problem})`;
      pending.reject(new DBusError(busErrors.disconnected, reason, call));
    } else {
      const reason = wasSent ? '' : `, because it has not answered ${maxUnanswered} earlier calls`;
      pending.reject(new DBusError(busErrors.noReply, `no answer within ${call.timeoutMs / 1000} s${reason}`, call));
    }
  }

  #rejectWaiting(errorName: string, reason: string): void {
    for (const { waiting } of this.#lanes.values()) {
      for (const { call, reject } of waiting) reject(new DBusError(errorName, reason, call));
    }
  }

  // ---- signals ----

  /** Subscribes to the signals that a listener wants, and to owner changes of the service that sends them. */
  async #listen(connection: Connection, watch: Watch): Promise<void> {
    const ask = (member: string, argument: string) =>
      this.call({ ...theBus, member, signature: 's', body: [argument], timeoutMs: this.#connectMs });
    const member = watch.member === undefined ? '' : `,member='${watch.member}'`;
    const about = watch.about === undefined ? '' : `,arg0='${watch.about}'`;
    const changes = `sender='${theBus.destination}',member='NameOwnerChanged',arg0='${watch.sender}'`;
    try {
      const [, , [owner]] = await Promise.all([
        ask('AddMatch', `type='signal',${changes}`),
        ask('AddMatch', `type='signal',sender='${watch.sender}',interface='${watch.interface}'${member}${about}`),
        ask('GetNameOwner', watch.sender).catch(noOwner),
      ]);
      // An owner change that arrived in the meantime is newer than this reply.
      if (!this.#owners.has(watch.sender)) this.#owners.set(watch.sender, String(owner));
      if (this.#connection === connection) run(watch.onRenewed);
    } catch (error) {
      // The next connection tries again.
      connection.close((error as Error).message);
    }
  }

  #dispatchSignal(signal: Message): void {
    if (signal.sender === theBus.destination) {
      if (signal.member === 'NameOwnerChanged') this.#changeOwner(signal);
      return;
    }
    // Any client can send signals to this process, regardless of its subscriptions.
    const watches = [...this.#watches].filter(
      (watch) =>
        this.#owners.get(watch.sender) === signal.sender &&
        watch.interface === signal.interface &&
        (watch.member ?? signal.member) === signal.member,
    );
    if (watches.length === 0) return;
    run(() => {
      const body = signal.body();
      for (const watch of watches) {
        if (watch.about === undefined || watch.about === body[0]) {
          run(() => watch.onSignal(signal.member, body, signal.path));
        }
      }
    });
  }

  #changeOwner(signal: Message): void {
    const [name, , owner] = signal.body().map(String);
    if (name === undefined || owner === undefined) return;
    this.#owners.set(name, owner);
    if (owner === '') return;
    for (const watch of this.#watches) if (watch.sender === name) run(watch.onRenewed);
  }
}

/** For a service that is not running. */
function noOwner(error: DBusError): [string] {
  if (error.errorName === busErrors.nameHasNoOwner) return [''];
  throw error;
}

/** A listener that fails must not end the connection, on which others depend. */
function run(listener: () => void): void {
  try {
    listener();
  } catch (error) {
    process.emitWarning(error as Error);
  }
}
