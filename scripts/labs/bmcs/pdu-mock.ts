/** A switched PDU that speaks SNMPv1, with one outlet: number 3. */

import { createSocket } from 'node:dgram';
import { once } from 'node:events';

/** The OIDs are relative to `enterprises`; those of `state` and `control` end with the outlet. */
export interface PduModel {
  readonly id: string;
  readonly state: string;
  readonly control: string;
  /** The values of `state`. */
  readonly on: number;
  readonly off: number;
}

const masterSwitch = '318.1.1.4.4.2.1.3.3';
const rackControl = '318.1.1.12.3.3.1.1.4.3';
const apc = { on: 1, off: 2 };
const trippLite = { on: 2, off: 1 };

/** Every model that fence_apc_snmp distinguishes. */
export const pduModels = {
  rack: { ...apc, id: '318.1.3.4.5', state: '318.1.1.12.3.5.1.1.4.3', control: rackControl },
  firmware6: { ...apc, id: '318.1.3.4.6', state: masterSwitch, control: rackControl },
  masterSwitch: { ...apc, id: '318.1.3.4.1', state: masterSwitch, control: masterSwitch },
  masterSwitchPlus: { ...apc, id: '318.1.3.4.4', state: '318.1.1.6.7.1.1.5.1.1.3', control: '318.1.1.6.5.1.1.5.1.1.3' },
  trippLite: { ...trippLite, id: '850.1', state: '850.10.2.3.5.1.2.1.3', control: '850.10.2.3.5.1.4.1.3' },
  trippLiteLx: {
    ...trippLite,
    id: '850.1.1.1',
    state: '850.1.1.3.2.3.3.1.1.4.1.3',
    control: '850.1.1.3.2.3.3.1.1.6.1.3',
  },
} as const satisfies Record<string, PduModel>;

const tags = { integer: 0x02, text: 0x04, oid: 0x06, sequence: 0x30, get: 0xa0, response: 0xa2, set: 0xa3 } as const;
const enterprises = '1.3.6.1.4.1';
const sysObjectId = '1.3.6.1.2.1.1.2.0';
const noSuchName = 2;

export class PduMock {
  /** The value that the outlet reports. */
  state: number;
  /** Accepts commands, and keeps its state. */
  isStuck = false;
  readonly #model: PduModel;
  readonly #community: string;
  readonly #socket = createSocket('udp4');

  constructor(model: PduModel, community: string) {
    this.#model = model;
    this.#community = community;
    this.state = model.on;
    this.#socket.on('message', (message, { port, address }) => {
      const response = this.#respond(message);
      if (response !== null) this.#socket.send(response, port, address);
    });
  }

  /** Returns the port. */
  async listen(): Promise<string> {
    await once(this.#socket.bind(0, '127.0.0.1'), 'listening');
    return String(this.#socket.address().port);
  }

  close(): void {
    this.#socket.close();
  }

  /** Like a real PDU, it ignores a request with the wrong community. */
  #respond(message: Buffer): Buffer | null {
    const [, community, request] = childrenOf(decode(message)[0]);
    const [id, , , bindings] = childrenOf(request);
    const [name, value] = childrenOf(childrenOf(bindings)[0]);
    if (community?.content.toString() !== this.#community || !request || !id || !name || !value) return null;
    const result = this.#access(request.tag, name.content, value.content);
    const error = result === null ? [integer(noSuchName), integer(1)] : [integer(0), integer(0)];
    const binding = encode(tags.sequence, encode(tags.oid, name.content), result ?? encode(value.tag, value.content));
    const response = encode(tags.response, encode(id.tag, id.content), ...error, encode(tags.sequence, binding));
    return encode(tags.sequence, integer(0), encode(tags.text, community.content), response);
  }

  #access(operation: number, name: Buffer, value: Buffer): Buffer | null {
    const { id, state, control, on, off } = this.#model;
    if (operation === tags.get && name.equals(oid(sysObjectId))) return encode(tags.oid, oid(`${enterprises}.${id}`));
    if (operation === tags.get && name.equals(oid(`${enterprises}.${state}`))) return integer(this.state);
    if (operation !== tags.set || !name.equals(oid(`${enterprises}.${control}`))) return null;
    if (!this.isStuck) this.state = value[0] === on ? on : off;
    return encode(tags.integer, value);
  }
}

/** An element in BER. */
interface Element {
  readonly tag: number;
  readonly content: Buffer;
}

function decode(bytes: Buffer): Element[] {
  if (bytes.length === 0) return [];
  const first = bytes.readUInt8(1);
  const lengthBytes = first < 0x80 ? 0 : first & 0x7f;
  const start = 2 + lengthBytes;
  const end = start + (lengthBytes === 0 ? first : bytes.readUIntBE(2, lengthBytes));
  return [{ tag: bytes.readUInt8(0), content: bytes.subarray(start, end) }, ...decode(bytes.subarray(end))];
}

function childrenOf(element: Element | undefined): Element[] {
  return element === undefined ? [] : decode(element.content);
}

function encode(tag: number, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  return Buffer.from([tag, 0x82, content.length >> 8, content.length & 0xff, ...content]);
}

function integer(value: number): Buffer {
  return encode(tags.integer, Buffer.of(value));
}

/** Encodes an OID whose numbers are below 16384. */
function oid(text: string): Buffer {
  const [first = 0, second = 0, ...rest] = text.split('.').map(Number);
  const bytes = rest.flatMap((number) => (number < 0x80 ? [number] : [0x80 | (number >> 7), number & 0x7f]));
  return Buffer.from([40 * first + second, ...bytes]);
}
