import t from 'tap';
import { parseConf } from '../../../src/host/corosync/conf.js';
import { summaryOf } from '../../../src/host/corosync/conf-watch.js';
import {
  type Links,
  linkSteps,
  linksIn,
  withLinks,
  withName,
  withoutPacing,
  withPacing,
} from '../../../src/host/corosync/edits.js';

const text = `# ours
totem {
\tversion: 2
\tcluster_name: lab
\tconfig_version: 4
}
logging {
\tdebug: off
}
nodelist {
\tnode {
\t\t# rack 1
\t\tname: a
\t\tnodeid: 1
\t\tring0_addr: 192.0.2.1
\t}
\tnode {
\t\tnodeid: 2
\t\tring0_addr: 192.0.2.2
\t}
}
`;

t.test('an edit changes only its own lines', async (t) => {
  for (const original of [text, text.replaceAll('\n', '\r\n')])
    t.equal(withName(parseConf(original), 1, 'b').text, original.replace('name: a', 'name: b'));
  const links = new Map([[1, ['198.51.100.1', '198.51.100.2']]]);
  const relinked = withLinks(parseConf(text), links);
  t.strictSame(linksIn(relinked), links);
  t.strictSame(
    relinked.nodes.map(({ name }) => name),
    ['a', '192.0.2.2'],
    'a node keeps the name that its address gave it',
  );
  t.match(relinked.text, /^# ours.*# rack 1/s);
  t.throws(() => linksIn(parseConf(text.replace('version: 2', 'version: 2\n\ttransport: udpu'))), {
    code: 'HF_CONFLICT',
  });
});

t.test('between any two sets of links, one that works is always kept, and none changes its addresses', async (t) => {
  const choices = [null, 'old', 'new'];
  const all = choices.flatMap((first) =>
    choices.map(
      (second): Links =>
        new Map(
          [first, second].flatMap((address, link) =>
            address === null ? [] : [[link, [`${address}${link}`]] as const],
          ),
        ),
    ),
  );
  const faults: string[] = [];
  for (const from of all.slice(1))
    for (const to of all.slice(1))
      for (const initially of [[...from.keys()], ...[...from.keys()].map((link) => [link])]) {
        // A link that does not work and is not changed cannot be helped.
        if (
          [...to].every(([link, addresses]) => from.get(link)?.join() === addresses.join() && !initially.includes(link))
        )
          continue;
        let [links, working] = [from, initially];
        const fault = (what: string) => faults.push(`${[...from]} (${initially}) to ${[...to]}: ${what}`);
        for (const step of linkSteps(from, to, initially)) {
          if ([...step.links].some(([link, now]) => (links.get(link) ?? now).join() !== now.join()))
            fault('readdressed');
          working = working.filter((link) => step.links.has(link));
          if (working.length === 0) fault('disconnected');
          [links, working] = [step.links, [...working, ...step.added]];
        }
        if (String([...links].sort()) !== String([...to])) fault('not reached');
      }
  t.strictSame(faults, []);
});

t.test('two files are the same unless a shared setting differs', async (t) => {
  const { digest } = summaryOf(text);
  for (const same of [text.replace('# ours', ''), text.replace('debug: off', 'debug: on'), text.replaceAll('\t', '  ')])
    t.equal(summaryOf(same).digest, digest);
  for (const other of [text.replace('2.2', '2.3'), text.replace('version: 2', 'version: 2\n\ttoken: 5000')])
    t.not(summaryOf(other).digest, digest);
});

t.test("the pacing overrides the operator's window, and goes without a trace", async (t) => {
  const windowed = text.replace('totem {\n', '$&\twindow_size: 1\n\twindow_size: 300\n');
  for (const original of [text, windowed, windowed.replaceAll('\n', '\r\n')]) {
    const paced = withPacing(parseConf(original));
    t.match(paced.text, /window_size: 1\r?\n}\r?\nlogging/);
    t.equal(withPacing(paced).text, paced.text);
    t.equal(withoutPacing(paced).text, original);
  }
});
