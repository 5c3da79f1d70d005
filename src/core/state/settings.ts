/**
 * The settings of a resource and the options of the cluster: one row per setting.
 *
 * Everything else follows from these rows: the types, the defaults, the validation of what is stored, sent and typed,
 * the flags of `holdfast add`, the output of `holdfast config`, and the import from Proxmox VE. To add a setting, add a
 * row here, then write the code that uses it.
 */

import { namingParametersOf, type SecretMarks } from '../secrets.js';

/** The values that a setting can have, by the type in its row. */
interface Values {
  integer: number;
  /** A number with decimals. */
  number: number;
  boolean: boolean;
  /** One of the words in its row. */
  choice: string;
  text: string;
  /** See `Probe`; empty: none. */
  probe: string;
  /** The name of a group, or null. */
  group: string | null;
  /** Sids of other resources. */
  resources: readonly string[];
}

export type Setting = Kind & {
  /** The protocol version that introduced it (§7). Older agents refuse it, so it is not sent while it is unused. */
  readonly since: number;
  /** What a log means by omitting it, if that is not the default. It can never change, or old logs would read differently. */
  readonly omittedMeans?: string | number;
};

type Kind =
  | { readonly type: 'integer' | 'number'; readonly min: number; readonly max: number; readonly default: number }
  | { readonly type: 'boolean'; readonly default: boolean }
  | { readonly type: 'choice'; readonly words: readonly string[]; readonly default: string }
  | { readonly type: 'text'; readonly default: string; readonly syntax?: Syntax }
  | { readonly type: 'probe'; readonly default: string }
  | { readonly type: 'group'; readonly default: null }
  | { readonly type: 'resources'; readonly default: readonly string[] };

/** The form of a text that is not empty. `rule` follows "must be". */
interface Syntax {
  readonly pattern: Pick<RegExp, 'test'>;
  readonly rule: string;
}

/** True for an IPv4 or IPv6 network in CIDR notation. As in Proxmox VE, the address may be that of a host in it. */
function isNetwork(text: string): boolean {
  const [, v4, v6, bits] = /^(?:((?:\d+\.){3}\d+)|([\da-fA-F:]+))\/([1-9]\d{0,2})$/.exec(text) ?? [];
  if (v6 !== undefined) return Number(bits) <= 128 && URL.canParse(`http://[${v6}]`);
  return Number(bits) <= 32 && (v4 ?? '').split('.').every((part) => /^(0|[1-9]\d*)$/.test(part) && Number(part) < 256);
}

export const migrateUriSyntax = {
  pattern: /^[a-z]+(\+[a-z]+)?:\/\/[\x21-\x7e]*\{node\}[\x21-\x7e]*$/,
  rule: 'a libvirt URI that contains {node}, such as "qemu+ssh://{node}/system"',
};

export type SettingTopic = 'resource' | 'placement' | 'dependencies' | 'probe' | 'failures' | 'operations';

export type ResourceSetting = Setting & {
  /** Name on the command line, without the dashes. */
  readonly flag: string;
  /** Says what the setting does. `holdfast add --help` prints this with the range and the default. */
  readonly help: string;
  /** The heading under which the help lists it. */
  readonly topic: SettingTopic;
  /** Name in Proxmox VE's resources.cfg; absent if Proxmox VE has no such setting. */
  readonly pveName?: string;
};

export type ClusterOption = Setting & {
  /** Name on the command line and in Proxmox VE's datacenter.cfg. */
  readonly pveName: string;
  /** Says what the option does, on the web page and in `holdfast options --help`. */
  readonly help: string;
  /** Its name in an earlier release, which is still accepted. */
  readonly formerName?: string;
  /** What operators type and read instead of each stored word. The stored words are accepted, too. */
  readonly spellings?: Readonly<Record<string, string>>;
  /** Operators type and read it in multiples of this. */
  readonly unit?: number;
};

const parameterNames = {
  pattern: /^[A-Za-z_][\w-]*(,[A-Za-z_][\w-]*)*$/,
  rule: 'names of parameters, separated by commas',
};

/** The settings that every resource has, whatever its type. */
export const resourceSettings = {
  maxRestart: {
    type: 'integer',
    min: 0,
    max: 100,
    default: 1,
    flag: 'max-restart',
    help: 'how often a node retries a failed start',
    topic: 'failures',
    pveName: 'max_restart',
    since: 1,
  },
  maxRelocate: {
    type: 'integer',
    min: 0,
    max: 100,
    default: 1,
    flag: 'max-relocate',
    help: 'how many other nodes try to start it after it has failed on one',
    topic: 'failures',
    pveName: 'max_relocate',
    since: 1,
  },
  maxCrashes: {
    type: 'integer',
    min: 0,
    max: 100,
    default: 3,
    flag: 'max-crashes',
    help: 'try another node after this many crashes, each within ten minutes of a start, 0 for never',
    topic: 'failures',
    since: 3,
  },
  failback: {
    type: 'boolean',
    default: true,
    flag: 'failback',
    help: 'fail back as soon as a node that its rules prefer is available again',
    topic: 'placement',
    pveName: 'failback',
    since: 1,
  },
  autoRebalance: {
    type: 'boolean',
    default: true,
    flag: 'auto-rebalance',
    help: 'let automatic balancing move it',
    topic: 'placement',
    pveName: 'auto-rebalance',
    since: 1,
  },
  group: {
    type: 'group',
    default: null,
    flag: 'group',
    help: 'the group of nodes to run it on',
    topic: 'placement',
    pveName: 'group',
    since: 1,
  },
  priority: {
    type: 'integer',
    min: -1_000,
    max: 1_000,
    default: 0,
    flag: 'priority',
    help: 'resources with a higher priority are recovered and started first',
    topic: 'placement',
    since: 1,
  },
  requires: {
    type: 'resources',
    default: [],
    flag: 'requires',
    help: 'run it only while all of these resources are running',
    topic: 'dependencies',
    since: 1,
  },
  after: {
    type: 'resources',
    default: [],
    flag: 'after',
    help: 'start it after these resources if they are being started too',
    topic: 'dependencies',
    since: 1,
  },
  stack: {
    type: 'text',
    default: '',
    flag: 'stack',
    help: 'put it on top of this stack: it requires the other parts, and runs on their node',
    topic: 'dependencies',
    since: 3,
  },
  cpus: {
    type: 'number',
    min: 0,
    max: 4_096,
    default: 0,
    flag: 'cpus',
    help: 'maximum CPU cores that it may use, 0 if unknown',
    topic: 'placement',
    since: 1,
  },
  memoryMiB: {
    type: 'integer',
    min: 0,
    max: 64 * 1024 * 1024,
    default: 0,
    flag: 'memory',
    help: 'maximum memory in MiB that it may use, 0 if unknown',
    topic: 'placement',
    since: 1,
  },
  probe: {
    type: 'probe',
    default: '',
    flag: 'probe',
    help: 'health probe: an address or a guest agent that must answer, or a command that must succeed',
    topic: 'probe',
    since: 1,
  },
  probeIntervalS: {
    type: 'integer',
    min: 1,
    max: 3_600,
    default: 10,
    flag: 'probe-interval',
    help: 'seconds between probes',
    topic: 'probe',
    since: 1,
  },
  probeTimeoutS: {
    type: 'integer',
    min: 1,
    max: 300,
    default: 5,
    flag: 'probe-timeout',
    help: 'seconds until a probe times out',
    topic: 'probe',
    since: 1,
  },
  probeFailures: {
    type: 'integer',
    min: 1,
    max: 100,
    default: 3,
    flag: 'probe-failures',
    help: 'restart it after this many consecutive failed probes',
    topic: 'probe',
    since: 1,
  },
  probeStartS: {
    type: 'integer',
    min: 0,
    max: 86_400,
    default: 300,
    flag: 'probe-start',
    help: 'seconds that it may take from its start to the first successful probe',
    topic: 'probe',
    since: 1,
  },
  timeoutStartS: {
    type: 'integer',
    min: 0,
    max: 86_400,
    default: 0,
    flag: 'start-timeout',
    help: 'seconds that a start may take, 0 for the default of its type or agent',
    topic: 'operations',
    since: 3,
  },
  timeoutStopS: {
    type: 'integer',
    min: 0,
    max: 86_400,
    default: 0,
    flag: 'stop-timeout',
    help: 'seconds that a stop may take, 0 for the default of its type or agent',
    topic: 'operations',
    since: 3,
  },
  timeoutMonitorS: {
    type: 'integer',
    min: 0,
    max: 3_600,
    default: 0,
    flag: 'monitor-timeout',
    help: 'seconds that a monitor may take, 0 for the default of its type or agent',
    topic: 'operations',
    since: 3,
  },
  timeoutMigrateS: {
    type: 'integer',
    min: 1,
    max: 86_400,
    default: 1_200,
    flag: 'migrate-timeout',
    help: 'seconds after which a live migration is cancelled',
    topic: 'operations',
    since: 3,
  },
  monitorIntervalS: {
    type: 'integer',
    min: 0,
    max: 3_600,
    default: 0,
    flag: 'monitor-interval',
    help: 'seconds between monitors, 0 for the default of its type or agent',
    topic: 'operations',
    since: 3,
  },
  checkLevel: {
    type: 'choice',
    words: ['0', '10', '20'],
    default: '0',
    flag: 'check-level',
    help: "how thorough an OCF agent's monitor is: 0, 10 or 20, at which Filesystem writes a file",
    topic: 'operations',
    since: 5,
  },
  startDelayS: {
    type: 'integer',
    min: 0,
    max: 3_600,
    default: 0,
    flag: 'start-delay',
    help: 'seconds after its start during which its dependants wait, and a VM counts towards max-booting',
    topic: 'dependencies',
    since: 3,
  },
  onStopFailure: {
    type: 'choice',
    words: ['reset', 'error'],
    default: 'reset',
    flag: 'on-stop-failure',
    help: 'if its node cannot stop it and another one could run it: "reset" drains and resets that node, "error" leaves the resource in error',
    topic: 'failures',
    since: 2,
  },
  onMigrateFailure: {
    type: 'choice',
    words: ['announced', 'relocate', 'wait'],
    default: 'announced',
    omittedMeans: 'relocate',
    flag: 'on-migrate-failure',
    help: `if it cannot migrate live off a node in maintenance: "relocate" restarts it elsewhere, "announced" only if 'maintenance enable' has said so, "wait" never`,
    topic: 'failures',
    since: 4,
  },
  unsharedDisks: {
    type: 'choice',
    words: ['warn', 'refuse', 'replicated'],
    default: 'refuse',
    omittedMeans: 'warn',
    flag: 'unshared-disks',
    help: 'if a node is not known to have its data: refuse to start it there, only warn, or trust the copy as replicated',
    topic: 'placement',
    since: 3,
  },
  secretParameters: {
    type: 'text',
    default: '',
    syntax: parameterNames,
    flag: 'secret-params',
    help: "parameters that 'export' and 'report' treat as secrets, even if they are addresses, numbers or paths",
    topic: 'resource',
    since: 3,
  },
  publicParameters: {
    type: 'text',
    default: '',
    syntax: parameterNames,
    flag: 'public-params',
    help: "parameters that 'export' prints although they are free text, which counts as a secret",
    topic: 'resource',
    since: 6,
  },
  comment: {
    type: 'text',
    default: '',
    flag: 'comment',
    help: 'a free-form note',
    topic: 'resource',
    pveName: 'comment',
    since: 1,
  },
} as const satisfies Readonly<Record<string, ResourceSetting>>;

/** Options of the whole cluster. Defaults are those of Proxmox VE, which lacks those from `retryErrors` on. */
export const clusterOptions = {
  /** How nodes are compared when a resource needs one: see `Scheduling` in placement/usage.ts. */
  scheduler: {
    type: 'choice',
    words: ['basic', 'static', 'dynamic'],
    default: 'basic',
    pveName: 'ha',
    help: 'Compare nodes by number of resources, by configured size, or by measured load',
    since: 1,
  },
  /** A resource that is being started may be placed on a better node than the one it was on. */
  rebalanceOnStart: {
    type: 'boolean',
    default: false,
    pveName: 'ha-rebalance-on-start',
    help: 'Choose a new node at every start',
    since: 1,
  },
  /** Running resources are moved to even out the load of the nodes. */
  autoRebalance: {
    type: 'boolean',
    default: false,
    pveName: 'ha-auto-rebalance',
    help: 'Move running resources to even out the load',
    since: 1,
  },
  /** Imbalance (see `imbalance` in placement/balancing.ts) above which balancing begins. */
  autoRebalanceThreshold: {
    type: 'number',
    min: 0,
    max: 1,
    default: 0.3,
    pveName: 'ha-auto-rebalance-threshold',
    help: 'The imbalance, from 0 to 1, at which rebalancing begins',
    since: 1,
  },
  autoRebalanceMethod: {
    type: 'choice',
    words: ['bruteforce', 'topsis'],
    default: 'bruteforce',
    pveName: 'ha-auto-rebalance-method',
    help: 'How the best move is chosen',
    since: 1,
  },
  /** Seconds that the imbalance must last before balancing begins. */
  autoRebalanceHoldS: {
    type: 'integer',
    min: 0,
    max: 86_400,
    default: 30,
    pveName: 'ha-auto-rebalance-hold-duration',
    help: 'How long the imbalance must last, in tens of seconds',
    // Proxmox VE counts the rounds of its manager.
    unit: 10,
    since: 1,
  },
  /** A move must reduce the imbalance by at least this fraction of it. */
  autoRebalanceMargin: {
    type: 'number',
    min: 0,
    max: 1,
    default: 0.1,
    pveName: 'ha-auto-rebalance-margin',
    help: 'The fraction by which a move must reduce the imbalance',
    since: 1,
  },
  /** What happens to the resources of a node that shuts down. */
  shutdownPolicy: {
    type: 'choice',
    words: ['conditional', 'freeze', 'failover', 'migrate'],
    default: 'conditional',
    pveName: 'shutdown_policy',
    help: 'What happens to the resources of a node that shuts down',
    since: 1,
  },
  /** Seconds that a frozen resource waits for its node before it fails over; 0 for no limit. See freeze-limit.ts. */
  freezeLimitS: {
    type: 'integer',
    min: 0,
    max: 7 * 86_400,
    default: 600,
    pveName: 'freeze-limit',
    help: 'Seconds that a frozen resource waits for its node; 0 is forever',
    since: 1,
  },
  /** Concurrent operations on a node, for each resource type. */
  maxWorkers: {
    type: 'integer',
    min: 1,
    max: 64,
    default: 4,
    pveName: 'max_workers',
    help: 'Parallel operations per node and type',
    since: 1,
  },
  /**
   * A resource that could not start or stop is retried, and so runs again once the cause is gone. If false, it stays in
   * `error` until the operator disables it, as in Proxmox VE.
   */
  retryErrors: {
    type: 'boolean',
    default: true,
    pveName: 'retry-errors',
    help: 'Retry resources that are in error',
    since: 2,
  },
  /**
   * The isolation response: a node that has lost the network but still has the heartbeat disk either stops its
   * resources, so that the others can start them, or keeps them running.
   */
  isolated: {
    type: 'choice',
    words: ['stop', 'keep'],
    default: 'stop',
    pveName: 'isolated',
    help: 'Whether an isolated node stops its resources or keeps them',
    since: 2,
  },
  /** The fence bound (§2.3) in seconds, for the nodes whose holdfast.conf has none. */
  fenceBoundS: {
    type: 'integer',
    min: 12,
    max: 600,
    default: 60,
    pveName: 'fence-bound',
    help: "Seconds within which a lost node resets itself; 'holdfast timing' recommends a value",
    since: 3,
  },
  /**
   * Seconds without any sign of life from a lost node, after which its fence devices power it off. A node survives a
   * network interruption that is 1.5 s shorter. Before version 3, the minimum was the default.
   */
  fenceSilenceS: {
    type: 'number',
    min: 2.5,
    max: 60,
    default: 4.5,
    pveName: 'fence-silence',
    help: 'Seconds of silence before a fence device powers a node off',
    since: 2,
  },
  /**
   * For VMs on a degraded node, which is up but has lost their storage or network. `warn`: only warns. `migrate`: live-migrates
   * them where that works. `restart`: also kills those whose storage is hung, and restarts them elsewhere.
   */
  uselessNodes: {
    type: 'choice',
    words: ['tell', 'move', 'all'],
    default: 'move',
    pveName: 'on-degraded',
    help: 'What happens to VMs on a node that has lost their storage or network',
    formerName: 'useless-nodes',
    spellings: { tell: 'warn', move: 'migrate', all: 'restart' },
    since: 2,
  },
  /** A resource starts even if no node has enough memory for it. If false, it waits. */
  overcommit: {
    type: 'boolean',
    default: false,
    pveName: 'overcommit',
    help: 'Start resources even if no node has enough memory',
    since: 3,
  },
  /** VMs that may boot at a time in the whole cluster; 0 for no limit. */
  maxBooting: {
    type: 'integer',
    min: 0,
    max: 1_000,
    default: 0,
    pveName: 'max-booting',
    help: 'VMs that may boot at once; 0 is unlimited',
    since: 3,
  },
  /** The heartbeat disk (§2.6) of the nodes whose holdfast.conf names none; empty for none. */
  heartbeatDisk: {
    type: 'text',
    default: '',
    syntax: { pattern: /^\/\P{C}*$/u, rule: 'an absolute path' },
    pveName: 'heartbeat-disk',
    help: "Set it with 'holdfast disk set PATH', which also initializes the disk",
    since: 3,
  },
  /** The libvirt URI of a migration target, for the nodes whose holdfast.conf names none; empty for ssh. */
  migrateUri: {
    type: 'text',
    default: '',
    syntax: {
      // Every user can read the options.
      pattern: new RegExp(`(?![^/]*//[^/@]*:[^/]*@)${migrateUriSyntax.pattern.source}`),
      rule: `${migrateUriSyntax.rule}, and has no password`,
    },
    pveName: 'migrate-uri',
    help: 'The libvirt URI for live migration; empty for ssh',
    since: 3,
  },
  /** The network that carries the memory of migrating VMs (migration-network.ts); empty for that of the host names. */
  migrationNetwork: {
    type: 'text',
    default: '',
    syntax: { pattern: { test: isNetwork }, rule: 'a network such as 10.1.0.0/24 or fd00:1::/64' },
    pveName: 'migration-network',
    help: 'The network for live migration; empty for that of the host names',
    since: 5,
  },
  /** For each live migration; 0 for no limit. */
  migrationMiBPerS: {
    type: 'integer',
    min: 0,
    max: 1_000_000,
    default: 0,
    pveName: 'migration-bandwidth',
    help: 'MiB/s for each live migration; 0 is unlimited',
    since: 5,
  },
  /** Live migrations send the guest's memory unencrypted, which is faster. */
  migrationTrusted: {
    type: 'boolean',
    default: false,
    pveName: 'migration-trusted',
    help: 'Migrate unencrypted, because the network is trusted',
    since: 6,
  },
  /** `holdfast mute` writes it, and only status/warnings/mutes.ts reads it. */
  mutedWarnings: {
    type: 'text',
    default: '',
    syntax: {
      pattern: /^(?:[a-z-]+(?:,[^\s,]*(?:,\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)?)?(?: |$))+$/,
      rule: 'entries such as no-failover-target,vm:100,2030-01-31T00:00:00Z, separated by spaces',
    },
    pveName: 'muted-warnings',
    help: "The warnings that are muted, as 'holdfast mute' writes them",
    since: 5,
  },
} as const satisfies Readonly<Record<string, ClusterOption>>;

type ValueOf<Row extends Setting> = Row extends { readonly words: readonly (infer Word)[] }
  ? Word
  : Values[Row['type']];

/** An object with a value for each row of a table. */
export type ValuesOf<Table extends Readonly<Record<string, Setting>>> = {
  readonly [Name in keyof Table]: ValueOf<Table[Name]>;
};

export type ClusterOptions = ValuesOf<typeof clusterOptions>;
export type CommonSettings = ValuesOf<typeof resourceSettings>;

/** The states that an operator can request. `disabled` is `stopped`, and it also clears the state `error`. */
export const requestedStates = ['started', 'stopped', 'disabled', 'ignored'] as const;
export type RequestedState = (typeof requestedStates)[number];

/** The settings of the table, and those that need code of their own. */
export interface ResourceSettings extends CommonSettings {
  /** The OCF resource agent, such as `ocf:heartbeat:IPaddr2`; empty for types that need none. */
  readonly agent: string;
  readonly parameters: Readonly<Record<string, string>>;
  /**
   * The definition with which every node can start the resource. For a VM, it is libvirt's XML. It is empty for types
   * whose nodes have the definition themselves. It may contain passwords.
   */
  readonly definition: string;
  /** Identifies the last edit of the definition that was made on a node, as with `virsh`. Absent if there was none. */
  readonly revision?: string;
  readonly requested: RequestedState;
}

/** On Proxmox VE some differ: see `defaultsOf` in defaults.ts. */
export const settingDefaults: CommonSettings = valuesOf(resourceSettings, (row) => row.default);
export const defaultOptions: ClusterOptions = valuesOf(clusterOptions, (row) => row.default);
/** The settings of a resource whose log entry names none. A cluster of any version accepts them. */
export const omittedSettings: CommonSettings = valuesOf(resourceSettings, omittedValueOf);

/** Returns the URI that an administrator has set for a node; empty if none. @param own the one in its holdfast.conf, which overrides the cluster's */
export function migrateUriOf(own: string | null, { migrateUri }: Partial<ClusterOptions>): string {
  return own ?? migrateUri ?? '';
}

export function omittedValueOf(row: Setting): Values[Setting['type']] {
  return row.omittedMeans ?? row.default;
}

/** True if the log need not name the setting to give it this value. */
export function mayBeOmitted(row: Setting, value: unknown): boolean {
  return row.type === 'resources' ? Array.isArray(value) && value.length === 0 : value === omittedValueOf(row);
}

function valuesOf<Table extends Readonly<Record<string, Setting>>>(table: Table, pick: (row: Setting) => unknown) {
  return Object.fromEntries(Object.entries(table).map(([name, row]) => [name, pick(row)])) as ValuesOf<Table>;
}

/** Returns the settings of the table, without the other fields of the object. */
export function settingsOf(resource: CommonSettings): CommonSettings {
  const names = Object.keys(resourceSettings) as (keyof CommonSettings)[];
  return Object.fromEntries(names.map((name) => [name, resource[name]])) as unknown as CommonSettings;
}

/** Returns the milliseconds between two monitors. A health probe begins with a monitor, so it may need a shorter time. */
export function monitorIntervalOf(settings: Partial<CommonSettings>, defaultMs: number): number {
  const { monitorIntervalS = 0, probe = '', probeIntervalS = settingDefaults.probeIntervalS } = settings;
  const intervalMs = monitorIntervalS * 1_000 || defaultMs;
  return probe === '' ? intervalMs : Math.min(intervalMs, probeIntervalS * 1_000);
}

// ---- settings as text ----

/** Parses a value as it is typed, or as it appears in a Proxmox VE file. Returns null if the row does not allow it. */
export function parseValue(row: Setting, text: string): Values[Setting['type']] {
  switch (row.type) {
    case 'integer':
      return /^-?\d{1,9}$/.test(text) ? within(row, Number(text)) : null;
    case 'number':
      return /^\d{1,9}(\.\d{1,3})?$/.test(text) ? within(row, Number(text)) : null;
    case 'boolean':
      return parseBoolean(text);
    case 'choice':
      return row.words.includes(text) ? text : null;
    case 'text':
      return text === '' || (row.syntax?.pattern.test(text) ?? true) ? text : null;
    case 'group':
      return text;
    case 'probe':
      return text === '' || parseProbe(text) !== null ? text : null;
    case 'resources':
      return splitList(text);
  }
}

function within({ min, max }: { readonly min: number; readonly max: number }, value: number): number | null {
  return value >= min && value <= max ? value : null;
}

/** Describes the values that a row allows, to follow "must be". */
export function allowedValues(row: Setting): string {
  switch (row.type) {
    case 'integer':
      return `an integer from ${row.min} to ${row.max}`;
    case 'number':
      return `a number from ${row.min} to ${row.max}`;
    case 'boolean':
      return '0 or 1';
    case 'choice':
      return `one of ${row.words.join(', ')}`;
    case 'probe':
      return 'tcp:IP:PORT, http://IP:PORT/PATH, https://IP:PORT/PATH, guest-agent or "command:/PATH/TO/PROGRAM ARGUMENTS", with an IP address and not a name';
    case 'text':
      return row.syntax?.rule ?? 'text';
    default:
      return 'text';
  }
}

/** Writes a value as `parseValue` reads it. */
export function showValue(value: Values[Setting['type']]): string {
  if (typeof value === 'boolean') return value ? '1' : '0';
  return value === null ? '' : String(value);
}

/** Writes the value of an option as operators type it. */
export function showOption({ spellings }: ClusterOption, value: Values[Setting['type']]): string {
  const text = showValue(value);
  return spellings?.[text] ?? text;
}

const booleans: Readonly<Record<string, boolean>> = {
  '1': true,
  on: true,
  yes: true,
  true: true,
  '0': false,
  off: false,
  no: false,
  false: false,
};

/** Reads `0` or `1`, or another word that Proxmox VE accepts for them. Returns null for anything else. */
export function parseBoolean(text: string): boolean | null {
  const word = text.toLowerCase();
  return Object.hasOwn(booleans, word) ? (booleans[word] ?? null) : null;
}

/** Splits a list at commas, semicolons and whitespace, as Proxmox VE does. */
export function splitList(text: string): string[] {
  return text.split(/[,;\s]+/).filter((item) => item !== '');
}

export function secretMarksOf(sid: string, settings: Partial<CommonSettings>): SecretMarks {
  const marked = splitList(settings.publicParameters ?? '');
  return { secret: splitList(settings.secretParameters ?? ''), public: [...marked, ...namingParametersOf(sid)] };
}

// ---- probes ----

/** A check of a resource's health. host/drivers/health-probes.ts carries it out. */
export type Probe =
  | { readonly type: 'tcp'; readonly address: string; readonly port: number }
  | { readonly type: 'http'; readonly url: string }
  | { readonly type: 'guest-agent' }
  | { readonly type: 'command'; readonly file: string; readonly args: readonly string[] };

export const guestAgentProbe = 'guest-agent';

/** Marks a probe in a message, so that api/revealed.ts can replace its public form. The log has messages with this mark. */
export const probeLabel = 'its probe ';

export function probeNamed(text: string): string {
  return `${probeLabel}${text} `;
}

/** Returns the part of a probe that every user may see: arguments and queries can contain passwords. */
export function publicProbe(text: string): string {
  return text.split(/[\s?#]/, 1)[0] ?? '';
}

/**
 * Quotes count only around a whole word, or around the value in `--name='a b'`. Anywhere else they are text, as they are in
 * JSON, so that a stored probe keeps its meaning.
 */
const word = /([\w-]+=)?(?:'([^']*)'|"([^"]*)")(?=\s|$)|\S+/g;

function wordsOf(command: string): string[] {
  return Array.from(command.matchAll(word), ([whole, name = '', single, double]) => {
    const quoted = single ?? double;
    return quoted === undefined ? whole : name + quoted;
  });
}

/**
 * Parses a probe as it is typed, see `allowedValues`. Returns null if it is invalid.
 *
 * Host names are refused: if the name server failed, so would the probes of all resources. Passwords are refused
 * because every user may read the settings.
 */
export function parseProbe(text: string): Probe | null {
  if (text === guestAgentProbe) return { type: text };
  if (text.startsWith('command:')) {
    const [file = '', ...args] = wordsOf(text.slice('command:'.length));
    return /^\/.*[^/]$/.test(file) ? { type: 'command', file, args } : null;
  }
  const [, endpoint] = /^tcp:([^\s/?#]+:\d+)$/.exec(text) ?? [];
  const address = endpoint === undefined ? text : `http://${endpoint}`;
  if (!/^https?:\/\/\S+$/.test(address) || !URL.canParse(address)) return null;
  const { hostname, port, username, password, href } = new URL(address);
  // The parser has normalized IPv4 addresses to this form, and has validated IPv6 addresses, which are in brackets.
  const isAddress = /^(\d+\.){3}\d+$|^\[/.test(hostname);
  if (!isAddress || port === '0' || username !== '' || password !== '') return null;
  if (endpoint === undefined) return { type: 'http', url: href };
  return { type: 'tcp', address: hostname.replace(/[[\]]/g, ''), port: Number(port || 80) };
}
