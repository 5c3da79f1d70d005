import t from 'tap';
import { limits } from '../../../src/core/state/cluster-state.js';
import { defaultOptions } from '../../../src/core/state/settings.js';
import { parseDatacenter, parseOption, shownOptions } from '../../../src/proxmox/formats/datacenter.js';
import { parseGroups, parseResources, parseRules } from '../../../src/proxmox/formats/ha-files.js';
import type { Note } from '../../../src/proxmox/formats/sections.js';

function brief(notes: readonly Note[]): string[] {
  return notes.map(({ line, kind, text }) => `${line} ${kind}: ${text}`);
}

t.test('resources', async (t) => {
  const text = [
    '# made by hand',
    'vm: 100',
    '\tcomment café, https://wiki.example.org/My%20VM',
    '\tgroup web',
    '\tmax_relocate 3',
    '\tmax_restart 0',
    '\tfailback 0',
    '\tauto-rebalance 0',
    '\tstate enabled',
    '',
    'ct:101',
    '        state   ignored  ',
    '',
  ].join('\r\n');
  const { resources, notes } = parseResources(text, 'resources.cfg');
  t.same(resources, [
    {
      sid: 'vm:100',
      line: 2,
      state: 'started',
      comment: 'café, https://wiki.example.org/My%20VM',
      maxRestart: 0,
      maxRelocate: 3,
      failback: false,
      autoRebalance: false,
      group: 'web',
    },
    {
      sid: 'ct:101',
      line: 11,
      state: 'ignored',
      comment: '',
      maxRestart: 1,
      maxRelocate: 1,
      failback: true,
      autoRebalance: true,
      group: null,
    },
  ]);
  t.same(brief(notes), ['9 changed: vm: 100: state "enabled" becomes "started", which is the same']);
});

t.test('an invalid line is named, and its section is left out', async (t) => {
  const text = [
    '\tstate started',
    '',
    'vm: 100',
    '\tstate started',
    'vm 101',
    '',
    'vm: 102',
    '\tstate running',
    '\tfailback maybe',
    '',
    'vm: 103',
    '',
    '\tstate stopped',
    '',
    'vm: 104',
    '\tstate stopped',
    '\tstate started',
    '',
    'vm: 105',
    '',
    'VM: 105',
    '',
    'vm: 106',
    '\tcolour red',
    '\tstat started',
    '',
    'vm: 1/7',
    '',
    'vm: 108',
  ].join('\n');
  const { resources, notes, lost } = parseResources(text, 'f');
  t.same(
    resources.map(({ sid }) => sid),
    ['vm:108'],
  );
  t.equal(lost.length, 9);
  t.same(brief(notes), [
    '1 refused: "state started" does not follow a heading: write one above it, without an empty line between them',
    '5 refused: vm: 100: "vm 101" is neither a heading "type: name" nor an indented setting: correct or remove it',
    '13 refused: vm: 103: "state stopped" does not follow a heading: write one above it, without an empty line between them',
    '21 refused: vm:105 is already on line 19: remove one of the two',
    '17 refused: vm: 104: "state" is already on line 16: remove one of the two',
    '8 refused: vm: 102: state must be one of started, stopped, disabled, ignored, enabled, not "running"',
    '9 refused: vm: 102: failback must be 0 or 1, not "maybe"',
    '24 refused: vm: 106: "colour" is not supported, and may be a restriction: remove it',
    '25 refused: vm: 106: "stat" is not supported: did you mean state?',
    '27 refused: "vm:1/7" is not a valid resource name: write it like vm: 100',
  ]);
});

t.test('files that were written on other systems or by hand', async (t) => {
  const text = '# note\r\nVM:\t100\r\n  # note\r\n  state\t stopped \r\nCt: 101\r\n\r\n\r\nvm: 102';
  const { resources, notes } = parseResources(text, 'f');
  t.match(resources, [
    { sid: 'vm:100', state: 'stopped' },
    { sid: 'ct:101', state: 'started' },
    { sid: 'vm:102', state: 'started' },
  ]);
  t.same(brief(notes), [
    '5 changed: there is no empty line above the heading "Ct: 101": Proxmox VE ignores it, Holdfast reads it',
  ]);
  t.same(parseResources('vm: 1\r\tstate stopped\r', 'f').resources.length, 1);
  t.match(parseGroups('GROUP: Web\n\tnodes n1\n', 'f').groups, [{ group: { name: 'Web' } }]);
  const rule = 'Node-Affinity: r\n\tnodes n1\n\tresources VM:1 ct:2;vm:1\n';
  t.match(parseRules(rule, 'f').rules, [{ rule: { type: 'node-affinity', resources: ['vm:1', 'ct:2'] } }]);
  t.same(parseDatacenter('ha: shutdown_policy=freeze\r\n', 'f').options, { shutdownPolicy: 'freeze' });
  t.same(parseDatacenter('{"ha":{"shutdown_policy":"freeze"}}', 'f').options, { shutdownPolicy: 'freeze' });
});

t.test('a long comment is truncated at a character boundary', async (t) => {
  const { resources, notes } = parseResources(`vm: 1\n\tcomment ${'é'.repeat(3_000)}%00\n`, 'f');
  t.equal(resources[0]?.comment, 'é'.repeat(2_048));
  t.same(brief(notes), ['2 changed: vm: 1: the comment is truncated to 4096 bytes']);
});

t.test('a file with more sections than a cluster can have is refused', async (t) => {
  const text = Array.from({ length: limits.rules + 1 }, (_, at) => `node-affinity: r${at}\n\n`).join('');
  const { rules, lost, notes } = parseRules(text, 'f');
  t.same([rules, lost], [[], [{ line: 4_001, about: null }]]);
  t.same(brief(notes), ['4001 refused: a cluster cannot have more than 2000 of these sections: remove some']);
});

t.test('the last priority of a node wins, and a note says so', async (t) => {
  const { groups, notes } = parseGroups('group: a\n\tnodes n1:2,n2,n1:3\n', 'f');
  t.match(groups, [{ group: { nodes: [{ name: 'n1', priority: 3 }, { name: 'n2' }] } }]);
  t.same(brief(notes), ['2 changed: group: a names n1 twice; the last one wins']);
});

t.test('groups', async (t) => {
  const { groups, notes } = parseGroups(
    'group: a\n\tnodes n1:2,n2\n\trestricted\n\tnofailback 1\n\ngroup: b\n\tnodes n1;n3\n\ngroup: c\n\tnodes n1:x\n\ngroup: d\n\npool: e\n\tnodes n1\n',
    'groups.cfg',
  );
  t.same(
    groups.map(({ group }) => group),
    [
      {
        name: 'a',
        nodes: [
          { name: 'n1', priority: 2 },
          { name: 'n2', priority: 0 },
        ],
        restricted: true,
        nofailback: true,
        comment: '',
      },
      {
        name: 'b',
        nodes: [
          { name: 'n1', priority: 0 },
          { name: 'n3', priority: 0 },
        ],
        restricted: false,
        nofailback: false,
        comment: '',
      },
    ],
  );
  t.same(brief(notes), [
    '10 refused: "n1:x" is not written NODE or NODE:PRIORITY',
    '12 refused: group: d has no nodes: add them',
    '14 refused: a section of type pool does not belong in a groups file: remove it',
  ]);
});

t.test('rules', async (t) => {
  const text = [
    'node-affinity: keep',
    '\tnodes n1:5,n2',
    '\tresources vm:100, ct:101',
    '\tstrict 1',
    '',
    'node-affinity: avoid',
    '\tnodes n1',
    '\tresources vm:100',
    '\taffinity negative',
    '\tdisable',
    '',
    'resource-affinity: apart',
    '\tresources vm:100,vm:102',
    '\taffinity negative',
    '\tcomment why%20not',
    '',
    'resource-affinity: half',
    '\tresources vm:100',
    '',
    'location: what',
    '\tresources vm:100',
  ].join('\n');
  const { rules, notes } = parseRules(text, 'rules.cfg');
  t.same(
    rules.map(({ rule }) => rule),
    [
      {
        id: 'keep',
        type: 'node-affinity',
        resources: ['vm:100', 'ct:101'],
        nodes: [
          { name: 'n1', priority: 5 },
          { name: 'n2', priority: 0 },
        ],
        strict: true,
        affinity: 'positive',
        disabled: false,
        comment: '',
      },
      {
        id: 'avoid',
        type: 'node-affinity',
        resources: ['vm:100'],
        nodes: [{ name: 'n1', priority: 0 }],
        strict: false,
        affinity: 'negative',
        disabled: true,
        comment: '',
      },
      {
        id: 'apart',
        type: 'resource-affinity',
        resources: ['vm:100', 'vm:102'],
        affinity: 'negative',
        disabled: false,
        comment: 'why not',
      },
    ],
  );
  t.same(brief(notes), [
    '17 refused: resource-affinity: half has no affinity: add it',
    '20 refused: there are no rules of type location: use node-affinity or resource-affinity',
  ]);
});

t.test('datacenter.cfg, as lines', async (t) => {
  const text = [
    'keyboard: de',
    '# crs: ha=static',
    'crs: ha=dynamic,ha-rebalance-on-start=1,ha-auto-rebalance=1,ha-auto-rebalance-threshold=30,ha-auto-rebalance-margin=0.1,ha-auto-rebalance-hold-duration=5',
    'ha: shutdown_policy=migrate',
    '',
  ].join('\n');
  const { options, notes } = parseDatacenter(text, 'datacenter.cfg');
  t.same(options, {
    scheduler: 'dynamic',
    rebalanceOnStart: true,
    autoRebalance: true,
    autoRebalanceThreshold: 0.3,
    autoRebalanceMargin: 0.1,
    autoRebalanceHoldS: 50,
    shutdownPolicy: 'migrate',
  });
  t.same(brief(notes), [
    '3 changed: crs: 30 is more than 1, so it is taken as percent: 0.3',
    '3 changed: crs: ha-auto-rebalance-margin: 0.1 is less than 1, so it is taken as a fraction, not as percent',
    '0 ignored: unrelated to high availability: keyboard',
  ]);
});

t.test('datacenter.cfg has percent, also where a command takes a fraction', async (t) => {
  const { options, notes } = parseDatacenter('crs: ha-auto-rebalance-threshold=20,ha-auto-rebalance-margin=1', 'f');
  t.same(options, { autoRebalanceThreshold: 0.2, autoRebalanceMargin: 0.01 });
  t.same(brief(notes), [
    '1 changed: crs: 20 is more than 1, so it is taken as percent: 0.2',
    '1 changed: crs: ha-auto-rebalance-margin: 1 is taken as percent: 0.01',
  ]);
  t.match(parseOption('ha-auto-rebalance-margin', '1'), { changes: { autoRebalanceMargin: 1 }, note: null });
});

t.test('the notes name what Holdfast has in place of a setting', async (t) => {
  const { notes } = parseDatacenter('notify: fencing=always\nlocation: name=here', 'f');
  t.match(brief(notes)[1], /^1 ignored: notify: .*'holdfast notify set'/);
  t.equal(brief(notes)[0], '0 ignored: unrelated to high availability: location');
});

t.test("datacenter.cfg of Proxmox VE's simulator, as JSON", async (t) => {
  const text = '{ "crs": { "ha": "static", "ha-auto-rebalance": 1 }, "ha": { "shutdown_policy": "freeze" } }';
  t.same(parseDatacenter(text, 'f'), {
    options: { scheduler: 'static', autoRebalance: true, shutdownPolicy: 'freeze' },
    notes: [],
  });
  t.same(parseDatacenter('{ "crs": "static" }', 'f').options, { scheduler: 'static' });
  t.same(parseDatacenter('', 'f'), { options: {}, notes: [] });
});

t.test('datacenter.cfg with errors', async (t) => {
  const text = 'crs: ha=best,ha-magic=1,shutdown_policy=freeze,x\nha: shutdown_policy=never,fencing=hardware\n';
  const { options, notes } = parseDatacenter(text, 'f');
  t.same(options, {});
  t.same(brief(notes), [
    '1 ignored: crs: "ha-magic" is not supported',
    '1 ignored: crs: "shutdown_policy" is not supported',
    '1 refused: crs: "x" is not of the form NAME=VALUE',
    '1 refused: crs: ha must be one of basic, static, dynamic, not "best"',
    '2 ignored: ha: "fencing" is not supported',
    '2 refused: ha: shutdown_policy must be one of conditional, freeze, failover, migrate, not "never"',
  ]);
  const twice = parseDatacenter('crs: ha=static\nha: shutdown_policy=freeze\ncrs: ha=dynamic', 'f');
  t.same(twice.options, { shutdownPolicy: 'freeze' }, 'it is not clear which of the two tables counts');
  t.same(brief(twice.notes), ['3 refused: crs is already on line 1: remove one of the two']);
  const half = parseDatacenter('crs: ha=static,ha-auto-rebalance=1,ha-auto-rebalance=0', 'f');
  t.same(half.options, {}, 'balancing does not begin with half of its options');
  t.same(brief(half.notes), ['1 refused: crs: "ha-auto-rebalance" is given twice: remove one of the two']);
  const garbage = parseDatacenter('  # note\n\n ha: freeze-limit=0\n\u0000\ufffd\u0001x\nno colon here', 'f');
  t.same(brief(garbage.notes), [
    '4 refused: "\\u0000�\\u0001x" is not of the form NAME: VALUE: correct or remove it',
    '5 refused: "no colon here" is not of the form NAME: VALUE: correct or remove it',
  ]);
  for (const broken of ['{', '{]', '{"crs": 3}', '{"ha": [1]}', '{"ha": {"shutdown_policy": {"toString": 1}}}']) {
    t.match(parseDatacenter(broken, 'f').notes, [{ line: 0, kind: 'refused' }], broken);
  }
});

t.test('every option is shown in the form in which it can be set', async (t) => {
  for (const [name, text] of Object.entries(shownOptions(defaultOptions))) {
    const parsed = parseOption(name, text);
    t.ok(parsed !== null && 'changes' in parsed, name);
    if (parsed === null || !('changes' in parsed)) continue;
    t.same({ ...defaultOptions, ...parsed.changes }, defaultOptions, name);
    t.match(parseOption(name, 'nonsense!'), { problem: new RegExp(`^${name} must be `) });
  }
  t.equal(parseOption('toString', '1'), null);
});

t.test('on-degraded also takes its former name and words, and stores those', async (t) => {
  const words = { warn: 'tell', migrate: 'move', restart: 'all' };
  for (const [typed, uselessNodes] of Object.entries(words)) {
    for (const name of ['on-degraded', 'useless-nodes'])
      for (const text of [typed, uselessNodes])
        t.strictSame(parseOption(name, text), { changes: { uselessNodes }, note: null });
  }
  t.match(parseOption('on-degraded', 'kill'), { problem: /one of warn, migrate, restart, not/ });
});
