/** The parts of dbus-next that messages.ts uses. The package declares types only for its connection. */

declare module 'dbus-next/lib/dbus-buffer.js' {
  /** Reads values of a signature, one after the other. */
  export default class DBusBuffer {
    constructor(data: Buffer, start: number, endian: number, fileDescriptors: readonly never[], options: object);
    read(signature: string): unknown[];
    /** Advances to the next multiple of 2 ** `power` bytes. */
    align(power: number): void;
  }
}

declare module 'dbus-next/lib/marshall-compat.js' {
  /** Turns a body that a DBusBuffer has read into objects, arrays and Variants. */
  export function messageToJsFmt(message: { signature: string; body: readonly unknown[] }): { body: unknown[] };
  /** Returns the bytes of a message, and its file descriptors. */
  export function marshallMessage(message: object): [Buffer, unknown[]];
}

declare module 'dbus-next/lib/signature.js' {
  /** Returns the type of each argument. */
  export function parseSignature(signature: string): { type: string }[];
}

declare module 'dbus-next/lib/variant.js' {
  export class Variant {
    constructor(signature: string, value: unknown);
    readonly value: unknown;
  }
}

declare module 'dbus-next/lib/validators.js' {
  export function isBusNameValid(name: string): boolean;
  export function isInterfaceNameValid(name: string): boolean;
  export function isObjectPathValid(path: unknown): boolean;
}
