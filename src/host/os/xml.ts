/** Reads XML into elements that know their place in the source, so that an edit can leave all other text as it is. */

import { XmlElement as ParsedElement, XmlError as ParseError, parseXml as parse, XmlText } from '@rgrove/parse-xml';

export interface XmlElement {
  readonly name: string;
  readonly attributes: ReadonlyMap<string, string>;
  readonly children: readonly XmlElement[];
  /** The text directly in the element, decoded. */
  readonly text: string;
  /** Where the element begins in the document, where its start tag ends, and where the element ends. */
  readonly place: { readonly from: number; readonly tagTo: number; readonly to: number };
}

/** The document is malformed. The message says what is wrong and on which line. */
export class XmlError extends Error {
  override readonly name = 'XmlError';

  /** The message without the line. */
  get reason(): string {
    return typeof this.cause === 'string' ? this.cause : this.message;
  }
}

/** Twice what libvirt's own parser allows. Callers walk the elements recursively, so there has to be a limit. */
const maxDepth = 512;
const tooDeep = `elements are nested more than ${maxDepth} levels deep`;
/** The library gives no offset for the end of a start tag. An attribute may contain `>`. */
const startTag = /[^>"']*(?:(?:"[^"]*"|'[^']*')[^>"']*)*>/y;

/** Parses one document. The caller limits its size. @throws XmlError */
export function parseXml(source: string): XmlElement {
  try {
    const { root } = parse(source, { includeOffsets: true });
    if (root === null) throw new XmlError('there is no element');
    return elementOf(root, source, 1);
  } catch (error) {
    // The library is recursive too, and has no limit.
    if (error instanceof RangeError) throw new XmlError(tooDeep);
    if (!(error instanceof ParseError)) throw error;
    // The rest of its message quotes the source, which may contain a password.
    const cause = error.message.replace(/ \(line \d.*/s, '').replace(/^./, (first) => first.toLowerCase());
    throw new XmlError(`${cause} on line ${error.line}`, { cause });
  }
}

function elementOf(
  { name, attributes, children, start, end }: ParsedElement,
  source: string,
  depth: number,
): XmlElement {
  if (depth > maxDepth) throw new XmlError(tooDeep);
  startTag.lastIndex = start;
  startTag.test(source);
  // In a document with an emoji, the library gives the end of the source as Infinity.
  const place = { from: start, tagTo: startTag.lastIndex, to: Math.min(end, source.length) };
  const elements: XmlElement[] = [];
  let text = '';
  for (const child of children) {
    if (child instanceof ParsedElement) elements.push(elementOf(child, source, depth + 1));
    else if (child instanceof XmlText) text += child.text;
  }
  return { name, attributes: new Map(Object.entries(attributes)), children: elements, text, place };
}

const handWritten = /(<!\[CDATA\[.*?(?:\]\]>|$))|<!--.*?(?:-->|$)|(&)(?!(?:lt|gt|amp|quot|apos|#\d+|#x[\da-fA-F]+);)/gs;

/**
 * Parses the meta-data that a resource agent or fence agent prints. Those are written by hand, and some begin with an empty
 * line, or have a bare `&` in a description or `--` in a comment. Places in the result do not refer to `source`.
 * @throws XmlError
 */
export function parseAgentXml(source: string): XmlElement {
  const repair = (_: string, cdata?: string, ampersand?: string): string => cdata ?? (ampersand ? '&amp;' : '');
  const repaired = source.replace(handWritten, repair).trimStart();
  // The repair turns a reference to such an entity into plain text, which is not what its author meant.
  if (repaired.includes('<!ENTITY')) throw new XmlError('it defines entities');
  return parseXml(repaired);
}

/** Returns the text of an element for display, on one line. */
export function plainText({ text }: XmlElement): string {
  return text.replace(/[\s\p{C}]+/gu, ' ').trim();
}
