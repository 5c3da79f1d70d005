/**
 * A strict parser for the part of XML that resource agents use in their meta-data, and libvirt in its definitions:
 * elements, text, quoted attributes, comments, CDATA, a DOCTYPE without entity definitions, and the predefined and numeric
 * entities.
 */

export interface XmlElement {
  readonly name: string;
  readonly attributes: ReadonlyMap<string, string>;
  readonly children: readonly XmlElement[];
  /** The text directly in the element, without CDATA, and with entities as they are written. */
  readonly text: string;
  /** Where the element begins in the document, where its start tag ends, and where the element ends. */
  readonly place: { readonly from: number; readonly tagTo: number; readonly to: number };
}

/** The document is malformed or too large. The message says what is wrong and on which line. */
export class XmlError extends Error {
  override readonly name = 'XmlError';

  /** The message without the line. */
  get reason(): string {
    return typeof this.cause === 'string' ? this.cause : this.message;
  }
}

const maxDepth = 16;
const maxElements = 10_000;

const nameRule = '[A-Za-z_][\\w.:-]*';
/** Matches one token. Every alternative takes linear time. */
const token = new RegExp(
  [
    '<\\?[^]*?\\?>',
    '<!--[^]*?-->',
    '<!\\[CDATA\\[[^]*?\\]\\]>',
    '<!DOCTYPE\\s[^[\\]<>]*>',
    `</(?<close>${nameRule})\\s*>`,
    `<(?<open>${nameRule})(?<attributes>(?:\\s+${nameRule}\\s*=\\s*(?:"[^"<]*"|'[^'<]*'))*)\\s*(?<empty>/?)>`,
    '(?<text>[^<]+)',
  ].join('|'),
  'y',
);

interface OpenElement extends XmlElement {
  readonly attributes: Map<string, string>;
  readonly children: OpenElement[];
  text: string;
  place: { from: number; tagTo: number; to: number };
}

/** Parses one document. The caller limits its size. @throws XmlError */
export function parseXml(source: string): XmlElement {
  const document: OpenElement = {
    name: '',
    attributes: new Map(),
    children: [],
    text: '',
    place: { from: 0, tagTo: 0, to: 0 },
  };
  const open = [document];
  let elements = 0;
  const tokens = new RegExp(token);
  for (let at = 0; at < source.length; at = tokens.lastIndex) {
    const fail = (what: string) =>
      new XmlError(`${what} on line ${source.slice(0, at).split('\n').length}`, { cause: what });
    tokens.lastIndex = at;
    const found = tokens.exec(source)?.groups;
    const parent = open.at(-1);
    if (found === undefined || parent === undefined) throw fail('malformed markup');
    if (found.text !== undefined && parent === document && found.text.trim() !== '') {
      throw fail('text outside the root element');
    }
    // Some resource agents have a bare '&' in their descriptions, so entities are not checked here.
    if (found.text !== undefined) parent.text += found.text;
    if (found.close !== undefined) {
      if (found.close !== parent.name) throw fail(`</${found.close}> has no matching start tag`);
      parent.place.to = tokens.lastIndex;
      open.pop();
    }
    if (found.open === undefined) continue;
    if (++elements > maxElements || open.length > maxDepth) throw fail('too many or too deeply nested elements');
    if (parent === document && document.children.length > 0) throw fail('more than one root element');
    const element = {
      name: found.open,
      attributes: parseAttributes(found.attributes ?? '', fail),
      children: [],
      text: '',
      place: { from: at, tagTo: tokens.lastIndex, to: tokens.lastIndex },
    };
    parent.children.push(element);
    if (found.empty === '') open.push(element);
  }
  const [root] = document.children;
  if (root === undefined) throw new XmlError('there is no element');
  if (open.length > 1) throw new XmlError(`<${open.at(-1)?.name}> is never closed`);
  return root;
}

function parseAttributes(source: string, fail: (what: string) => XmlError): Map<string, string> {
  const attributes = new Map<string, string>();
  for (const [, name = '', double, single = ''] of source.matchAll(/([\w.:-]+)\s*=\s*(?:"([^"]*)"|'([^']*)')/g)) {
    if (attributes.has(name)) throw fail(`attribute ${name} is given twice`);
    attributes.set(name, decodeEntities(double ?? single, fail));
  }
  return attributes;
}

/** Returns the text of an element for display, on one line. An unknown entity is left as it is. */
export function plainText({ text }: XmlElement): string {
  const decoded = text.replace(/&[^;&\s]{1,10};/g, (entity) => {
    try {
      return decodeEntities(entity, (what) => new XmlError(what));
    } catch {
      return entity;
    }
  });
  return decoded.replace(/[\s\p{C}]+/gu, ' ').trim();
}

const predefined: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" };

function decodeEntities(value: string, fail: (what: string) => XmlError): string {
  return value.replace(/&([^;&]{0,10};)?/g, (whole, body: string | undefined) => {
    const name = body?.slice(0, -1) ?? '';
    const [, hex, decimal] = /^#(?:x([0-9a-fA-F]{1,6})|([0-9]{1,7}))$/.exec(name) ?? [];
    const code = hex !== undefined ? Number.parseInt(hex, 16) : Number(decimal);
    const text = Object.hasOwn(predefined, name)
      ? predefined[name]
      : code > 0 && code <= 0x10ffff
        ? String.fromCodePoint(code)
        : undefined;
    if (text === undefined) throw fail(`unknown entity ${whole.slice(0, 12)}`);
    return text;
  });
}
