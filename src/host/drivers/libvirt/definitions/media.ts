import { parseXml } from '../../../os/xml.js';
import { childOf, devicesOf, forgottenMedium } from '../domain.js';
import { edited } from './definition.js';

/** Returns the XML of each drive with a leftover medium, in which that is optional. */
export function optionalDrives(xml: string): string[] {
  const devices = devicesOf(parseXml(xml));
  return devices
    .filter((device) => forgottenMedium(device, devices) !== null)
    .map(({ place }) => xml.slice(place.from, place.to).replace('<source ', "<source startupPolicy='optional' "));
}

/** Returns the XML of a VM without the media in these drives, such as `sda`. */
export function withoutMedia(xml: string, drives: readonly string[]): string {
  const edits = devicesOf(parseXml(xml))
    .filter(
      (device) => device.name === 'disk' && drives.includes(childOf(device, 'target')?.attributes.get('dev') ?? ''),
    )
    .flatMap(({ children }) => children.filter(({ name }) => name === 'source' || name === 'backingStore'))
    .map(({ place }) => ({ ...place, by: '' }));
  return edited(xml, edits);
}
