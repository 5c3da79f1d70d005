/** Classifies the errors of calls to libvirt. */

import { HoldfastError } from '../../../core/errors.js';
import type { DriverOutcome } from '../../../ports/resource-driver.js';
import { XmlError } from '../../os/xml.js';
import { busErrors, DBusError, UnreadableReply } from '../dbus/messages.js';
import { unable, unclear } from '../outcomes.js';
import { isRefusal, isSilence } from './libvirt.js';

export const noLibvirt = 'this node has no libvirt-dbus: install the package';

export function isMissing(error: unknown): error is DBusError {
  return error instanceof DBusError && error.errorName === busErrors.serviceUnknown;
}

/** True if libvirt has returned a VM's XML, but that cannot be read. */
export function isUnreadable(error: unknown): error is Error {
  return error instanceof XmlError || error instanceof UnreadableReply;
}

/** An invalid definition fails on every attempt. An unanswered call may succeed later. */
export function failure(error: unknown): DriverOutcome {
  // VMs keep running without libvirt-dbus.
  if (isMissing(error)) return unable(`${noLibvirt}, or keep VMs off this node with a rule`);
  if (isSilence(error)) return unclear((error as DBusError).message);
  if (!(error instanceof DBusError)) {
    const detail = error instanceof Error ? error.message : String(error);
    return error instanceof HoldfastError ? unable(detail) : { outcome: 'error', detail };
  }
  return { outcome: 'error', detail: error.message };
}

/**
 * For a command that libvirt refuses, for instance because the VM has just stopped. The next state check shows that.
 */
export function unlessRefused(error: unknown): void {
  if (!isRefusal(error)) throw error;
}
