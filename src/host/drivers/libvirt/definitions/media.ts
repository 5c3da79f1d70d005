import { parseXml } from '../../../os/xml.js';
import { childOf, devicesOf } from '../domain.js';
import { edited } from './definition.js';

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
