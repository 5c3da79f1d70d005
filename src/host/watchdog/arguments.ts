/** Checks the arguments of the watchdog, because the addon does not. All checks throw HF_ARGUMENT. */

import { HoldfastError } from '../../core/errors.js';
import type { ArmOptions } from '../../ports/watchdog.js';

interface Common {
  /**
   * Actual reset time divided by the timeout. The default is 2 for a kernel device, which is the worst case, and the
   * emulator's own value for an emulator.
   */
  readonly kappa?: number;
  /** True if this device has been seen to reset this node. Default false. */
  readonly validated?: boolean;
  /**
   * True if an earlier agent may have left the device counting. This matters only for a driver that does not report
   * whether it is counting. Default false.
   */
  readonly wasArmed?: boolean;
  /** The name under which systemd keeps the device open during a restart. Default `watchdog`. */
  readonly storeName?: string;
}

/** Either the path of a kernel device, such as `/dev/watchdog0`, or the socket of an emulator. */
export type WatchdogOptions = (Common & { readonly device: string }) | (Common & { readonly emulator: string });

/** The next agent, which may be of another release, looks for the device under this name. */
export const defaultStoreName = 'watchdog';

const maxKappa = 16;
/** No Linux driver accepts a longer timeout. */
const maxTimeoutS = 65_535;
const minPetIntervalMs = 50;
const maxLeaseMs = 3_600_000;
/** Sizes of kPathBytes in native/addon/watchdog/watchdog_device.h and of sun_path, both without the terminating zero. */
const maxDeviceBytes = 255;
const maxSocketBytes = 107;
/** 285 years of uptime. As nanoseconds, the instant has to fit in 63 bits. */
const maxInstantMs = 9e12;
const maxReasonLength = 1_000;

function reject(name: string, rule: string, value: unknown): never {
  throw new HoldfastError('HF_ARGUMENT', `${name} must be ${rule}, but is ${describe(value)}`);
}

function describe(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 60 ? `${value.slice(0, 60)}...` : value);
  return typeof value === 'number' || typeof value === 'boolean' || value == null ? String(value) : `a ${typeof value}`;
}

function checkInteger(name: string, value: unknown, min: number, max: number): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= min && value <= max) return value;
  return reject(name, `an integer from ${min} to ${max}`, value);
}

export function checkInstant(name: string, value: unknown): number {
  if (typeof value === 'number' && value > 0 && value <= maxInstantMs) return value;
  return reject(name, 'a CLOCK_BOOTTIME instant in milliseconds', value);
}

function checkPath(name: string, value: unknown, maxBytes: number): string {
  const good = typeof value === 'string' && value.startsWith('/') && !value.includes('\0');
  if (good && Buffer.byteLength(value) <= maxBytes) return value;
  return reject(name, `an absolute path of at most ${maxBytes} bytes`, value);
}

export interface CheckedWatchdogOptions {
  readonly path: string;
  readonly emulated: boolean;
  readonly kappa: number | undefined;
  readonly storeName: string;
  readonly validated: boolean;
  readonly wasArmed: boolean;
}

export function checkWatchdogOptions(options: WatchdogOptions): CheckedWatchdogOptions {
  if (typeof options !== 'object' || options === null) reject('the watchdog', 'an object', options);
  const given: Partial<Record<string, unknown>> = { ...options };
  const { device, emulator, kappa, validated, wasArmed, storeName = defaultStoreName, ...rest } = given;
  for (const name of Object.keys(rest)) reject(name, 'omitted, because there is no such option', rest[name]);
  if ((device === undefined) === (emulator === undefined)) {
    throw new HoldfastError('HF_ARGUMENT', 'exactly one of device and emulator must be given');
  }
  if (kappa !== undefined && !(typeof kappa === 'number' && kappa >= 1 && kappa <= maxKappa))
    reject('kappa', `a number from 1 to ${maxKappa}`, kappa);
  if (typeof storeName !== 'string' || !/^[\w-]{1,31}$/.test(storeName)) reject('storeName', 'a short name', storeName);
  for (const [name, value] of Object.entries({ validated, wasArmed })) {
    if (value !== undefined && typeof value !== 'boolean') reject(name, 'true or false', value);
  }
  const emulated = emulator !== undefined;
  const path = emulated
    ? checkPath('the emulator', emulator, maxSocketBytes)
    : checkPath('the device', device, maxDeviceBytes);
  return { path, emulated, kappa, storeName, validated: validated === true, wasArmed: wasArmed === true };
}

export function checkTimeout(timeoutS: number): number {
  return checkInteger('timeoutS', timeoutS, 1, maxTimeoutS);
}

/** @param nowMs CLOCK_BOOTTIME in milliseconds */
export function checkArmOptions(options: ArmOptions, nowMs: number): ArmOptions {
  if (typeof options !== 'object' || options === null) reject('the options of arm', 'an object', options);
  const timeoutS = checkTimeout(options.timeoutS);
  // At least two pets per timeout, so that a single pet that fails does not lead to a reset.
  const petIntervalMs = checkInteger('petIntervalMs', options.petIntervalMs, minPetIntervalMs, timeoutS * 500);
  const leaseMs = checkLease(options.leaseMs);
  const leaseDeadlineMs = checkInstant('leaseDeadlineMs', options.leaseDeadlineMs);
  const aheadMs = leaseDeadlineMs - nowMs;
  if (aheadMs <= 0 || aheadMs > leaseMs) {
    throw new HoldfastError(
      'HF_ARGUMENT',
      `leaseDeadlineMs must be ahead of now by at most leaseMs (${leaseMs} ms), but is ahead by ${Math.round(aheadMs)} ms`,
    );
  }
  return { timeoutS, petIntervalMs, leaseMs, leaseDeadlineMs };
}

export function checkLease(leaseMs: number): number {
  return checkInteger('leaseMs', leaseMs, 1, maxLeaseMs);
}

export function checkReason(reason: string): string {
  if (typeof reason === 'string' && reason.length > 0 && reason.length <= maxReasonLength) return reason;
  return reject('the reason for a reset', `a sentence of at most ${maxReasonLength} characters`, reason);
}
