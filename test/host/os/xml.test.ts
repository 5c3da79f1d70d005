/** Reading XML. */

import t from 'tap';
import { parseAgentXml, parseXml, XmlError } from '../../../src/host/os/xml.js';
import { startCpuTimer } from '../../fixtures/cpu-time.js';
import fc from '../../fixtures/seeded-fast-check.js';

t.test('text and attributes are decoded', async (t) => {
  const root = parseXml(
    `<?xml version='1.0'?>\n<!DOCTYPE a SYSTEM "x.dtd">\n<!-- <b> -->\n<a x = 'it&apos;s' y="&lt;&#65;&#x42;>">t &amp; t<![CDATA[<c>]]><b.1/><ö ></ö ></a>\n`,
  );
  t.match(root, { name: 'a', text: 't & t<c>', children: [{ name: 'b.1' }, { name: 'ö' }] });
  t.strictSame(Object.fromEntries(root.attributes), { x: "it's", y: '<AB>' });
});

t.test('places refer to the source, also behind an emoji', async (t) => {
  const source = `<a>😀<b c='>' d="'>">😀</b></a>`;
  const root = parseXml(source);
  const texts = [root, ...root.children].map(({ place: { from, tagTo, to } }) => [source.slice(from, tagTo), to]);
  t.strictSame(texts, [
    ['<a>', source.length],
    [`<b c='>' d="'>">`, source.length - '</a>'.length],
  ]);
});

t.test('a malformed document is refused', async (t) => {
  const nested = (depth: number): string => '<a>'.repeat(depth) + '</a>'.repeat(depth);
  const malformed = [
    '',
    'hello',
    '<a>',
    '<a></b>',
    '</a>',
    '<a/><b/>',
    '<a/>x',
    '<a><!-- </a>',
    nested(513),
    nested(50_000),
  ];
  const attributes = ['x="1" x="2"', 'x="&#0;"', 'x="&#x110000;"', 'x="<"'].map((each) => `<a ${each}/>`);
  for (const source of [...malformed, ...attributes])
    for (const parse of [parseXml, parseAgentXml])
      t.throws(() => parse(source), { name: 'XmlError' }, source.slice(0, 40));
  for (const source of ['<a x="a & b"/>', '<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>'])
    t.throws(() => parseXml(source), { name: 'XmlError' }, source);
  t.throws(
    () => parseXml("<a>\n\n<b passwd='secret' x=1/></a>"),
    { message: /^attribute value expected on line 3$/ },
    'the error names the line, and does not quote it',
  );
});

t.test('the meta-data of an agent may have the usual mistakes', async (t) => {
  const source = `\n<?xml version="1.0"?><!-- use --force --><a>b && c &nbsp; &lt;<![CDATA[ & <!-- ]]></a>`;
  t.equal(parseAgentXml(source).text, 'b && c &nbsp; < & <!-- ');
});

t.test('any text gives an element or an XmlError, in linear time', async (t) => {
  const piece = fc.oneof(
    fc.constantFrom('<a', '<a>', '</a>', '/>', '>', ' x="1"', " y='", '<!--', '-->', '<![CDATA[', '&', ' ', '"'),
    fc.string({ unit: 'binary', maxLength: 5 }),
  );
  fc.assert(
    fc.property(fc.array(piece, { maxLength: 30 }), (pieces) => {
      try {
        return parseXml(pieces.join('')).name !== '';
      } catch (error) {
        return error instanceof XmlError;
      }
    }),
    { numRuns: 3000 },
  );
  const hostile = ['<a x="1"', '<a   ', '<!--', '<a x', 'x="1" ', ' ', '<?', '<![CDATA[', '"', "<a x='"];
  const cpuMs = startCpuTimer();
  for (const text of hostile) {
    for (const prefix of ['', '<a', '<a x']) {
      const source = prefix + text.repeat(Math.ceil((256 * 1024) / text.length));
      t.throws(() => parseAgentXml(source), { name: 'XmlError' });
    }
  }
  // Linear time is some milliseconds each. Quadratic time would be minutes.
  t.ok(cpuMs() < 5000);
});
