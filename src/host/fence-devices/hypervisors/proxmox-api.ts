/** Requests to the API of Proxmox VE, with an API token. The token is sent only once the certificate is verified. */

import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { isIP } from 'node:net';
import { text as readAll } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import * as z from 'zod';
import { errorCode } from '../../os/process.js';
import { agentMessage } from '../../os/program-message.js';
import type { Parameters } from '../agents.js';
import { DeviceProblem, pollMs, timeLeftMs } from './hypervisor.js';

/** One dead host must leave time to ask the next. */
const connectMs = 3_000;
const defaultPort = 8006;
/** If the time ends this soon after an answer, the hosts are not to blame for the request that it cuts off. */
const recentMs = 2_000;

/** The token lacks a privilege, which is the same on all hosts. */
export class Forbidden extends DeviceProblem {}

interface Question {
  readonly method: 'GET' | 'POST';
  readonly path: string;
  readonly form: string;
  readonly signal: AbortSignal;
}

export class ProxmoxApi {
  readonly #parameters: Parameters;
  readonly #deadlineMs: number;
  /** Any host of the cluster forwards a request to the one with the VM. The last one that has answered comes first. */
  #hosts: readonly string[];
  #answeredMs = Number.NEGATIVE_INFINITY;

  constructor(parameters: Parameters, deadlineMs: number) {
    this.#parameters = parameters;
    this.#deadlineMs = deadlineMs;
    this.#hosts = (parameters.ip ?? '').split(',');
  }

  /** The host that has given the last answer. */
  get host(): string {
    return this.#hosts[0] ?? '';
  }

  /** Asks that host no more. Returns false, and keeps it, if there is no other. */
  passOver(): boolean {
    if (this.#hosts.length < 2) return false;
    this.#hosts = this.#hosts.slice(1);
    return true;
  }

  /** Returns the `data` of the answer. A reading that fails is sent to the next host. @throws DeviceProblem */
  async ask<Data>(method: 'GET' | 'POST', path: string, schema: z.ZodType<Data>, form = ''): Promise<Data> {
    const failures: unknown[] = [];
    // A command follows a reading, so its host has just answered. It must not be carried out twice.
    const hosts = method === 'GET' ? this.#hosts : this.#hosts.slice(0, 1);
    for (const [at, host] of hosts.entries()) {
      try {
        const signal = AbortSignal.timeout(Math.ceil(timeLeftMs(this.#deadlineMs) / (hosts.length - at)));
        const data = await this.#askHost(host, { method, path, form, signal }, schema);
        this.#hosts = [host, ...this.#hosts.filter((each) => each !== host)];
        this.#answeredMs = performance.now();
        return data;
      } catch (error) {
        if (error instanceof Forbidden) throw error;
        failures.push(error);
      }
    }
    if (this.#deadlineMs - performance.now() < pollMs && this.#deadlineMs - this.#answeredMs < recentMs)
      throw new DeviceProblem("answers, but did not finish in time: see the VM's tasks, and 'ha-manager status'");
    throw failures[0];
  }

  async #askHost<Data>(host: string, { method, path, form, signal }: Question, schema: z.ZodType<Data>): Promise<Data> {
    const socket = await this.#connect(host, signal);
    const { username, password } = this.#parameters;
    const headers = {
      Authorization: `PVEAPIToken=${username}=${password}`,
      // pveproxy does not accept a chunked body.
      ...(method !== 'GET' && { 'Content-Type': 'application/x-www-form-urlencoded', 'Content-Length': form.length }),
    };
    try {
      const sent = request({
        method,
        host,
        path: `/api2/json${path}`,
        headers,
        signal,
        createConnection: () => socket,
      });
      const answered = new Promise<IncomingMessage>((resolve, reject) =>
        sent.on('response', resolve).on('error', reject),
      );
      sent.end(form);
      const response = await answered;
      return this.#dataOf(response, await readAll(response), schema, host);
    } catch (error) {
      if (error instanceof DeviceProblem) throw error;
      const why = signal.aborted ? 'timeout' : errorCode(error);
      throw new DeviceProblem(`gets no answer from ${host} (${why}): check that host, and its pveproxy`);
    } finally {
      socket.destroy();
    }
  }

  #dataOf<Data>(
    { statusCode, statusMessage = '' }: IncomingMessage,
    body: string,
    schema: z.ZodType<Data>,
    host: string,
  ) {
    const reason = `${statusCode} ${agentMessage(statusMessage, '', { password: this.#parameters.password ?? '' })}`;
    if (statusCode === 401) throw new DeviceProblem('rejects the API token: correct username and password');
    if (statusCode === 403) throw new Forbidden(`does not permit that (${reason}): give the API token this privilege`);
    if (statusCode !== 200) throw new DeviceProblem(`answers with an error (${reason}): check the VM and its host`);
    try {
      return z.object({ data: schema }).parse(JSON.parse(body)).data as Data;
    } catch {
      throw new DeviceProblem(`does not understand the answer of ${host}: check that ip and ipport lead to Proxmox VE`);
    }
  }

  async #connect(host: string, limit: AbortSignal): Promise<TLSSocket> {
    // TLS takes a megabyte of memory, and most agents never need it.
    const { connect } = await import('node:tls');
    const { ipport, fingerprint, certificate } = this.#parameters;
    const signal =
      this.#hosts.length > 1 ? AbortSignal.timeout(Math.min(connectMs, timeLeftMs(this.#deadlineMs))) : limit;
    const socket = connect({
      ...{ host, port: Number(ipport ?? defaultPort), ...(isIP(host) === 0 && { servername: host }) },
      // Verified below, before anything is sent.
      ...{ rejectUnauthorized: false, ...(certificate !== undefined && { ca: certificate }) },
    });
    try {
      await once(socket, 'secureConnect', { signal });
    } catch (error) {
      socket.destroy();
      const why = signal.aborted ? 'timeout' : errorCode(error);
      throw new DeviceProblem(`cannot connect to ${host} (${why}): check its address and the network path to it`);
    }
    const shown = socket.getPeerCertificate().fingerprint256;
    if (fingerprint === undefined ? socket.authorized : fingerprint.split(',').includes(shown)) return socket;
    socket.destroy();
    throw new DeviceProblem(
      `is shown an untrusted certificate by ${host}: if 'pvenode cert info' there prints the same, set fingerprint=${shown}`,
    );
  }
}
