import t from 'tap';
import { type ImportPlan, type PresentConfiguration, planImport } from '../../../src/cli/proxmox/import-plan.js';
import { parseMutation } from '../../../src/control/changes/table.js';
import type { Rule } from '../../../src/core/state/cluster-state.js';
import { defaultOptions } from '../../../src/core/state/settings.js';
import { parseDatacenter } from '../../../src/proxmox/formats/datacenter.js';
import { parseGroups, parseResources, parseRules } from '../../../src/proxmox/formats/ha-files.js';
import { plainResource } from '../../fixtures/agent/fake-agent-control.js';
import fc from '../../fixtures/seeded-fast-check.js';

const emptyCluster: PresentConfiguration = {
  groups: [],
  resources: [],
  rules: [],
  options: defaultOptions,
  resourceTypes: ['vm'],
  nodeNames: ['n1', 'n2', 'n3'],
  missing: new Map(),
};

interface Texts {
  readonly resources: string;
  readonly groups?: string;
  readonly rules?: string;
  readonly datacenter?: string;
}

function plan(
  { resources, groups = '', rules = '', datacenter = '' }: Texts,
  cluster = emptyCluster,
  partial = true,
): ImportPlan {
  const names = { resources: 'resources.cfg', groups: 'groups.cfg', rules: 'rules.cfg', datacenter: 'datacenter.cfg' };
  const files = {
    resources: parseResources(resources, names.resources),
    groups: parseGroups(groups, names.groups),
    rules: parseRules(rules, names.rules),
    datacenter: parseDatacenter(datacenter, names.datacenter),
    names,
    notes: [],
  };
  return planImport(files, cluster, partial);
}

function imported({ steps }: ImportPlan): string[] {
  return steps.filter(({ path }) => path === '/v1/resources').map(({ what }) => what);
}

const threeVms = 'vm: 1\n\nvm: 2\n\nvm: 3\n';
const strictRule = 'node-affinity: keep\n\tresources vm:1\n\tnodes n1\n\tstrict 1\n';

t.test('a guest that this node does not have does not block the others', async (t) => {
  const missing = new Map([['vm:1', 'it is not here']]);
  const importedWith = (rules: string, resources = threeVms) => {
    const result = plan({ resources, rules, groups: 'group: web\n\tnodes n1\n' }, { ...emptyCluster, missing }, false);
    t.match(result.notes[0], { line: 1, kind: 'skipped', text: 'vm:1: it is not here' });
    t.notOk(result.notes.some(({ kind }) => kind === 'refused'));
    return { sids: imported(result), rule: result.steps.at(-1) };
  };
  const together = 'resource-affinity: pair\n\tresources vm:1,vm:2\n\taffinity positive\n';
  for (const rules of [strictRule, together, together.replace('positive', 'negative')]) {
    const { sids, rule } = importedWith(rules);
    t.same(sids, ['vm:2', 'vm:3'], rules);
    // The agent refuses a rule about fewer than two resources without it.
    t.match(rule, { path: '/v1/rules', body: { force: rules !== strictRule } }, rules);
  }
  // The cluster would not know that vm:2 has to stay on the nodes of the group.
  t.same(importedWith(together, threeVms.replace('vm: 1\n', 'vm: 1\n\tgroup web\n')).sids, ['vm:3']);
  // A mistake in the files is still refused.
  t.notOk(
    plan({ resources: 'vm: 2\n', rules: together }, emptyCluster, false).steps.some(
      ({ body }) => 'force' in body && body.force,
    ),
  );
});

t.test('an unreadable rule excludes its resources too', async (t) => {
  t.same(imported(plan({ resources: threeVms, rules: strictRule })), ['vm:1', 'vm:2', 'vm:3']);
  const others = ['vm:2', 'vm:3'];
  const cases: readonly (readonly [string, string, readonly string[]])[] = [
    ['nodes', strictRule.replace('n1', 'n1:high'), others],
    ['no nodes', strictRule.replace('\tnodes n1\n', ''), others],
    ['strict', strictRule.replace('strict 1', 'strict perhaps'), others],
    ['affinity', `${strictRule}\taffinity sideways\n`, others],
    ['a misspelt key', strictRule.replace('strict', 'stric'), others],
    ['an unknown type', strictRule.replace('node-affinity', 'location'), others],
    ['a name that cannot be used', strictRule.replace('keep', '1st'), others],
    ['a value given twice', `${strictRule}\tstrict 0\n`, others],
    ['a setting that is not indented', strictRule.replace('\tstrict', 'strict'), others],
    ['a setting after an empty line', strictRule.replace('\tstrict', '\n\tstrict'), others],
    [
      'two rules of one name',
      `${strictRule}\nresource-affinity: keep\n\tresources vm:2,vm:4\n\taffinity negative\n`,
      ['vm:3'],
    ],
    ['more resources in a line that cannot be read', `${strictRule}\tvm:2\n`, ['vm:3']],
    ['the heading', strictRule.replace(':', ''), others],
    ['resources that may be any', strictRule.replace('vm:1', '1'), []],
    ['a misspelt key for the resources', strictRule.replace('resources', 'resource'), []],
    ['a disabled rule restricts nothing', `${strictRule.replace('n1', '?')}\tdisable\n`, ['vm:1', ...others]],
    ['unless it may be enabled', `${strictRule}\tdisable\n\tdisable 0\n`, others],
  ];
  for (const [what, rules, expected] of cases) {
    const result = plan({ resources: threeVms, rules });
    t.same(imported(result), expected, what);
    t.match(result.notes, [{ file: 'resources.cfg' }].slice(expected.length === 3 ? 1 : 0), what);
    t.notOk(
      result.steps.some(({ what: name }) => name === 'rule keep'),
      what,
    );
  }
});

t.test('an unreadable group excludes its resources too', async (t) => {
  const resources = 'vm: 1\n\tgroup web\n\nvm: 2\n';
  const group = 'group: web\n\tnodes n1\n\trestricted 1\n';
  t.same(imported(plan({ resources, groups: group })), ['vm:1', 'vm:2']);
  const broken = [
    group.replace('n1', 'n1:x'),
    group.replace('restricted 1', 'restricted 2'),
    group.replace('restricted', 'restrict'),
    group.replace('group:', 'pool:'),
    group.replace('group:', 'group'),
    `group: other\n\tnodes n2\n${group.replace(':', '')}`,
  ];
  // The cluster has a group of the same name, and it allows more.
  const there = {
    name: 'web',
    nodes: [{ name: 'n3', priority: 0 }],
    restricted: false,
    nofailback: false,
    comment: '',
  };
  for (const groups of [...broken, group]) {
    t.same(imported(plan({ resources, groups }, { ...emptyCluster, groups: [there] })), ['vm:2'], groups);
  }
});

t.test('a rule of the same name in the cluster does not replace the one in the file', async (t) => {
  const rule: Rule = {
    id: 'keep',
    type: 'node-affinity',
    resources: ['vm:1'],
    nodes: [{ name: 'n2', priority: 0 }],
    strict: true,
    affinity: 'positive',
    disabled: false,
    comment: '',
  };
  const cluster = { ...emptyCluster, rules: [{ rule, dropped: null, warnings: [] }] };
  const result = plan({ resources: threeVms, rules: strictRule }, cluster);
  t.same(imported(result), ['vm:2', 'vm:3']);
  t.match(result.notes, [
    { file: 'resources.cfg', line: 1, text: 'vm:1: rules.cfg:1 may restrict where it runs, and is not imported' },
    { file: 'rules.cfg', line: 1, text: /^rule keep: it already exists with different settings: / },
  ]);
});

t.test('contradictory rules exclude their resources too', async (t) => {
  const rules = `${strictRule}\n${strictRule.replace('keep', 'other').replace('n1', 'n2')}`;
  const result = plan({ resources: threeVms, rules });
  t.same(imported(result), ['vm:2', 'vm:3']);
  t.match(result.notes.slice(1), [
    { line: 1, kind: 'refused', text: /^rule keep: vm:1 is in several node-affinity rules/ },
    { line: 6, kind: 'refused', text: /^rule other: vm:1 is in several node-affinity rules/ },
  ]);
});

t.test('what restricts one resource restricts those that run with it', async (t) => {
  const together = 'resource-affinity: pair\n\tresources vm:1,vm:2\n\taffinity positive\n';
  const broken = strictRule.replace('n1', '?');
  t.same(imported(plan({ resources: threeVms, rules: `${together}\n${broken}` })), ['vm:3']);
  t.same(imported(plan({ resources: threeVms.replace('vm: 1', 'vm: 1\n\tstate ?'), rules: together })), ['vm:3']);
  const there = { ...emptyCluster, resources: [{ ...plainResource, sid: 'vm:1' }] };
  t.same(imported(plan({ resources: threeVms, rules: `${together}\n${broken}` }, there)), ['vm:3']);
  t.same(imported(plan({ resources: threeVms, rules: together }, there)), ['vm:2', 'vm:3']);
});

t.test('a rule stays although some of its resources are left out', async (t) => {
  const rules = 'resource-affinity: apart\n\tresources vm:1,vm:2\n\taffinity negative\n';
  const { steps } = plan({ resources: threeVms.replace('vm: 1', 'vm: 1\n\tstate ?'), rules });
  t.match(steps.at(-1), { what: 'rule apart', body: { resources: ['vm:1', 'vm:2'], force: true } });
  t.match(plan({ resources: threeVms, rules }).steps.at(-1), { what: 'rule apart', body: { force: false } });
});

// ---- random files ----

/** Damages one line in a detectable way. The number chooses the line and the position in it. */
const damages: readonly ((lines: string[], at: number, place: number) => void)[] = [
  (lines, at, place) => {
    const line = lines[at] ?? '';
    const cut = place % (line.length + 1);
    lines[at] = `${line.slice(0, cut)}?${line.slice(cut)}`;
  },
  (lines, at) => lines.splice(at, 0, ''),
  (lines, at) => lines.splice(at, 1, (lines[at] ?? '').trim()),
  (lines, at) => lines.splice(at, 0, lines[at] ?? ''),
];

const damage = fc.record({ kind: fc.nat(damages.length - 1), at: fc.nat(), place: fc.nat() });

function damaged(text: string, hits: readonly { kind: number; at: number; place: number }[]): string {
  const lines = text.split('\n');
  for (const { kind, at, place } of hits) damages[kind]?.(lines, at % lines.length, place);
  return lines.join('\n');
}

t.test('no damage to the files makes a resource lose a restriction', async () => {
  const whole = {
    resources: 'vm: 1\n\tgroup web\n\nvm: 2\n\tstate stopped\n\nvm: 3\n\nvm: 4\n\nvm: 5\n',
    groups: 'group: web\n\tnodes n1,n2\n\trestricted 1\n\ngroup: db\n\tnodes n3\n',
    rules:
      'node-affinity: a\n\tnodes n1\n\tresources vm:2\n\tstrict 1\n\nresource-affinity: b\n\taffinity positive\n' +
      '\tresources vm:2,vm:3\n\nresource-affinity: c\n\tresources vm:4,vm:1\n\taffinity negative\n',
  };
  const intact = plan(whole).steps;
  /** What has to be imported with each resource. */
  const needs: Readonly<Record<string, readonly string[]>> = {
    'vm:1': ['group web', 'rule c'],
    'vm:2': ['rule a', 'rule b'],
    'vm:3': ['rule a', 'rule b'],
    'vm:4': ['rule c'],
  };
  const hits = fc.array(damage, { maxLength: 1 });
  fc.assert(
    fc.property(hits, hits, hits, (resources, groups, rules) => {
      const { steps } = plan({
        resources: damaged(whole.resources, resources),
        groups: damaged(whole.groups, groups),
        rules: damaged(whole.rules, rules),
      });
      const bodyOf = (all: ImportPlan['steps'], name: string) => {
        const { force, ...body } = (all.find(({ what }) => what === name)?.body ?? {}) as Record<string, unknown>;
        return JSON.stringify(body);
      };
      for (const { what } of steps) {
        for (const need of [what, ...(needs[what] ?? [])]) {
          if (bodyOf(steps, need) !== bodyOf(intact, need)) throw new Error(`${what} is imported without ${need}`);
        }
      }
    }),
    { numRuns: 3_000 },
  );
});

const fragments = [
  ...['\n', '\n\n', '\r\n', '\r', '\t', ' ', ':', ',', '=', '#', '\ufeff', '\0', '%00', '%', '{', '"', '\u2028', 'é'],
  ...['vm: 1', 'vm:1', 'VM: 2', 'ct: 3', 'group: web', 'group web', 'node-affinity: a', 'resource-affinity: b'],
  ...['\n\tnodes n1:2,n2', '\n\tresources vm:1,vm:2', '\n\taffinity negative', '\n\tstrict', '\n\tdisable 1'],
  ...['\n\tcomment %C3%A9%00', '\n\tstate enabled', '\n\tmax_restart 3', 'constructor: constructor', '__proto__: x'],
  ...['crs: ha=static', 'ha: shutdown_policy=migrate', 'ha-auto-rebalance-threshold=30', 'fencing: both', '"ha":{}}'],
];

t.test('files of any content are read, and the agent can read what is planned', async () => {
  const text = fc.array(fc.oneof({ weight: 9, arbitrary: fc.constantFrom(...fragments) }, fc.string()), {
    maxLength: 25,
  });
  const joined = text.map((parts) => parts.join(''));
  fc.assert(
    fc.property(joined, joined, joined, joined, (resources, groups, rules, datacenter) => {
      const { steps, notes } = plan({ resources, groups, rules, datacenter });
      for (const { path, body } of steps) parseMutation(path, '', body);
      for (const { file, line, text } of notes) {
        if (file === '' || !(line >= 0) || text === '') throw new Error('a note names no place or no problem');
      }
    }),
    { numRuns: 3_000 },
  );
});
