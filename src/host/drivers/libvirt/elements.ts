/** Reads libvirt's XML files, and parts of their elements. */

import { readFile } from 'node:fs/promises';
import { parseXml, type XmlElement } from '../../os/xml.js';
import { childOf } from './domain.js';

export function attribute(parent: XmlElement | undefined, child: string, name: string): string | undefined {
  return childOf(parent, child)?.attributes.get(name);
}

export function childrenOf(parent: XmlElement | undefined, name: string): XmlElement[] {
  return parent?.children.filter((child) => child.name === name) ?? [];
}

export function readXml(file: string): Promise<XmlElement | undefined> {
  return readFile(file, 'utf8')
    .then(parseXml)
    .catch(() => undefined);
}
