/**
 * D-Bus message encoding and errors. dbus-next does the marshalling, but its connection is not used: it has no
 * deadlines, some refusals by the bus crash the process, and it decodes whatever any client sends.
 */

import DBusBuffer from 'dbus-next/lib/dbus-buffer.js';
import { marshallMessage, messageToJsFmt } from 'dbus-next/lib/marshall-compat.js';
import { parseSignature } from 'dbus-next/lib/signature.js';
import { isBusNameValid, isInterfaceNameValid, isObjectPathValid } from 'dbus-next/lib/validators.js';
import { Variant } from 'dbus-next/lib/variant.js';
import { HoldfastError } from '../../../core/errors.js';

export { Variant };

/** The method to call, and its arguments. */
export interface Method {
  /** The name of the service, such as `org.freedesktop.systemd1`. */
  readonly destination: string;
  readonly path: string;
  readonly interface: string;
  readonly member: string;
  /** The types of the arguments. Default: there are none. */
  readonly signature?: string;
  /** The arguments. A value of type `v` must be a Variant. */
  readonly body?: readonly unknown[];
}

/** The object that represents the bus itself. */
export const theBus = {
  destination: 'org.freedesktop.DBus',
  path: '/org/freedesktop/DBus',
  interface: 'org.freedesktop.DBus',
} as const;

/** Names of errors that do not come from the service that was called. The bus itself uses them, too. */
export const busErrors = {
  /** There has never been a connection to the bus. */
  noServer: 'org.freedesktop.DBus.Error.NoServer',
  /** The connection to the bus was lost before the reply arrived, or before the call was sent. */
  disconnected: 'org.freedesktop.DBus.Error.Disconnected',
  /** The service did not answer in time, or has left the bus. */
  noReply: 'org.freedesktop.DBus.Error.NoReply',
  limitsExceeded: 'org.freedesktop.DBus.Error.LimitsExceeded',
  invalidArguments: 'org.freedesktop.DBus.Error.InvalidArgs',
  /** The service is not running, and the bus cannot start it. */
  serviceUnknown: 'org.freedesktop.DBus.Error.ServiceUnknown',
  nameHasNoOwner: 'org.freedesktop.DBus.Error.NameHasNoOwner',
} as const;

const maxReasonLength = 500;

export class DBusError extends HoldfastError {
  /** Such as `org.freedesktop.systemd1.NoSuchUnit`. */
  readonly errorName: string;
  /** The error text from the service or the bus, without the method name. */
  readonly reason: string;

  constructor(errorName: string, reason: string, { destination, member }: Method) {
    const words = reason.replace(/\p{C}+/gu, ' ').slice(0, maxReasonLength);
    super('HF_DBUS', `${member} of ${destination} failed: ${words || errorName}`);
    this.name = 'DBusError';
    this.errorName = errorName;
    this.reason = words || errorName;
  }
}

/** The service has answered, but its reply is too long or malformed. Another call would get the same. */
export class UnreadableReply extends DBusError {}

export type MessageType = 'call' | 'reply' | 'error' | 'signal';
const messageTypes: readonly (MessageType | undefined)[] = [undefined, 'call', 'reply', 'error', 'signal'];

export interface Message {
  readonly type: MessageType | undefined;
  /** The unique name of the sender, such as `:1.7`. The bus sets it, so it cannot be forged. */
  readonly sender: string;
  readonly path: string;
  readonly interface: string;
  readonly member: string;
  readonly errorName: string;
  /** The serial number of the call that this message answers; 0 if it answers none. */
  readonly replySerial: number;
  /** Decodes the arguments. Throws if that is not possible. */
  body(): unknown[];
}

/** A member of an interface. The bus disconnects a client that sends an invalid name. */
const memberRule = /^[A-Za-z_][A-Za-z0-9_]{0,254}$/;

/** @throws DBusError if an argument is invalid */
export function encodeCall(method: Method, serial: number): Buffer {
  const { destination, path, member, signature = '', body = [] } = method;
  try {
    if (!isBusNameValid(destination)) throw new Error('the service name is malformed');
    if (!isInterfaceNameValid(method.interface)) throw new Error('the interface name is malformed');
    if (!memberRule.test(member)) throw new Error('the method name is malformed');
    const paths = [path, ...body.filter((_, index) => parseSignature(signature)[index]?.type === 'o')];
    if (!paths.every(isObjectPathValid)) throw new Error('a path is malformed');
    const fields = { destination, path, interface: method.interface, member, signature };
    return marshallMessage({ type: messageTypes.indexOf('call'), serial, ...fields, body: [...body] })[0];
  } catch (error) {
    throw new DBusError(busErrors.invalidArguments, `it was not sent: ${(error as Error).message}`, method);
  }
}

/** The codes of the header fields in the D-Bus specification. */
const fieldNames = [
  '',
  'path',
  'interface',
  'member',
  'errorName',
  'replySerial',
  'destination',
  'sender',
  'signature',
];

/** A header field as a DBusBuffer returns it: its code, and a variant of one value. */
type RawField = [number, [unknown, [unknown]]];

/** Decodes the header. `data` may end after it: then the body cannot be decoded. */
export function decodeMessage(data: Buffer): Message {
  const buffer = new DBusBuffer(data, 0, data[0] ?? 0, [], {});
  const [, type, , , , , rawFields] = buffer.read('yyyyuua(yv)');
  const fields = new Map((rawFields as RawField[]).map(([code, [, [value]]]) => [fieldNames[code], value]));
  const textOf = (name: string): string => String(fields.get(name) ?? '');
  return {
    type: messageTypes[Number(type)],
    sender: textOf('sender'),
    path: textOf('path'),
    interface: textOf('interface'),
    member: textOf('member'),
    errorName: textOf('errorName'),
    replySerial: Number(fields.get('replySerial') ?? 0),
    body: () => {
      const signature = textOf('signature');
      if (signature === '') return [];
      buffer.align(3);
      return messageToJsFmt({ signature, body: buffer.read(signature) }).body.map(plain);
    },
  };
}

/** Unwraps variants to any depth: libvirt-dbus wraps twice. 64-bit integers become numbers if they fit. */
function plain(value: unknown): unknown {
  if (value instanceof Variant) return plain(value.value);
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (Array.isArray(value)) return value.map(plain);
  if (value === null || typeof value !== 'object' || Buffer.isBuffer(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, plain(item)]));
}
