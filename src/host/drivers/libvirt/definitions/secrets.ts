/** The parts of a VM's XML that are secrets: the places that libvirt has for credentials, and those that take any text. */

import { containsSecret, isSecret } from '../../../../core/secrets.js';
import { parseXml, type XmlElement } from '../../../os/xml.js';
import { type Edit, edited } from './definition.js';

/** Returns what takes the place of a secret, which is given as it stands in the XML. */
type Hide = (name: string, secret: string) => string;

/** Notes, command lines and what other programs keep in a definition. */
const freeText = new Set(['description', 'cmdline', 'bootloader_args', 'initarg', 'initenv', 'metadata', 'argument']);
const attributes = /([\w:.-]+)(\s*=\s*)(["'])(.*?)\3/gs;

export function withoutSecrets(xml: string, hide: Hide): string {
  const editsIn = (element: XmlElement): Edit[] => {
    const { from, tagTo, to } = element.place;
    const tag = { from, to: tagTo, by: shownTag(element.name, xml.slice(from, tagTo), hide) };
    if (tagTo === to) return [tag];
    const end = xml.lastIndexOf('</', to - 1);
    const content = xml.slice(tagTo, end);
    if (content.trim() === '' || !hasSecretContent(element)) return [tag, ...element.children.flatMap(editsIn)];
    return [tag, { from: tagTo, to: end, by: hide(element.name, content) }];
  };
  return edited(xml, editsIn(parseXml(xml)));
}

/** For a digest that may be shown. It covers free text, which is too long to guess, but no password. */
export function withoutCredentials(xml: string): string {
  return withoutSecrets(xml, (name, secret) => (freeText.has(name) && !containsSecret(secret) ? secret : ''));
}

function hasSecretContent({ name, attributes, children, text }: XmlElement): boolean {
  // virt-install names the guest's operating system there.
  if (name === 'metadata') return text.trim() !== '' || children.some((each) => each.name !== 'libosinfo:libosinfo');
  // An OEM string has no name. The other entries describe the hardware, but cloud-init takes its seed's URL from the serial.
  const isPassedToGuest =
    name === 'entry' && ((attributes.get('name') ?? 'opt/').startsWith('opt/') || /=|:\/\//.test(text));
  if (freeText.has(name) || name === 'cookie' || isPassedToGuest) return true;
  return children.length === 0 && (containsSecret(`${name}=`) || containsSecret(text));
}

function shownTag(element: string, tag: string, hide: Hide): string {
  return tag.replace(attributes, (pair, name: string, equals: string, quote: string, value: string) => {
    const secretName = value === '' ? null : secretNameOf(element, name, value);
    return secretName === null ? pair : `${name}${equals}${quote}${hide(secretName, value)}${quote}`;
  });
}

/** Returns null if the attribute is public. An exported file refers to a secret by this name, so it must not change. */
function secretNameOf(element: string, name: string, value: string): string | null {
  if (name === 'passwd' || name === 'query' || containsSecret(value)) return name;
  if (element === 'qemu:env' && name === 'value') return name;
  if (element === 'qemu:property' && name === 'value') return isSecret(name, value) ? 'argument' : null;
  if (element !== 'qemu:arg') return null;
  if (/secret|passw/i.test(value)) return name;
  return /^--?[a-z_-]+$/.test(value) ? null : 'argument';
}
