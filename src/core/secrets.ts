/**
 * The one rule for what is a secret. Neither resource agents nor fence agents say so, and any text can be a password. So
 * a value is a secret unless its form is known to be harmless, or an operator has marked it as public.
 */

const secretWords = 'pass|pwd|secret|communi|token|key|credential|psk';
const secretName = new RegExp(`${secretWords}|auth|_pw$|^pw$|_kg$|^pin$`, 'i');
const embeddings = [
  // password=x in mount options or a connection string, or --password x.
  new RegExp(`(${secretWords}|auth)[\\w.-]*["']?\\s*[=:]|(^|\\s)-[\\w-]*(${secretWords}|auth)`, 'i'),
  // The short options that usually take one.
  /(^|\s)-[pPwa](\S|\s+\S)/,
  // The forms of mount.cifs and curl: user=bob%x, -u bob:x.
  /\buser(name)?=[^\s,]*%|(^|\s)(-[uU]|--user)[ =]?\S+[:%]\S/,
  // The path of a chat system's webhook.
  /:\/\/\S*hooks?[./]\S*[\w-]{16}/i,
  // A URL with a password or a query.
  /:\/\/[^\s/@]*:[^\s@]*@|:\/\/[^\s?]*\?\S/,
  /PRIVATE KEY|\b(Bearer|Basic) \S/,
];

/** File system types, mount options and settings that agents commonly take. */
const keywords = [
  'true|false|yes|no|on|off|none|auto',
  'ext[234]|xfs|btrfs|zfs|vfat|tmpfs|nfs4?|cifs|smb3|ceph|glusterfs|gfs2|ocfs2',
  'defaults|bind|r[ow]|a?sync|hard|soft|discard|_netdev|no(atime|diratime|dev|exec|suid)|relatime|(nfs)?vers=\\d(\\.\\d)?',
  'tcp|udp|exclusive|shared|lvmlockd|system_id|tagging',
].join('|');
const systemDirectories = 'bin|boot|dev|etc|home|lib|media|mnt|opt|proc|run|sbin|srv|sys|tmp|usr|var';
const harmlessForms = [
  new RegExp(`^(${keywords})$`, 'i'),
  // A longer number may be a PIN.
  /^-?\d{1,5}(\.\d{1,3})?([smhd%]|ms|[KMGT](i?B)?)?$/,
  // IPv4 with a prefix length, a mask or a port.
  /^(\d{1,3}\.){3}\d{1,3}(\/[\d.]{1,15}|:\d{1,5})?$/,
  // IPv6, and MAC addresses.
  /^(?=.*::|(.*:){7}|(..:){5}..$)([\da-f]{0,4}:){2,7}[\da-f]{0,4}(\/\d{1,3})?$/i,
  // Network interfaces.
  /^(lo|(eth|bond|br|vmbr|virbr|vlan|team|ib|en[ops])\d{1,4}([a-z]\d{1,3}){0,3}(\.\d{1,4})?)$/,
  // Paths, also on an NFS server. A token may begin with a slash too, so any other path must consist of plain words.
  new RegExp(`^((\\d{1,3}\\.){3}\\d{1,3}:)?(/|/(${systemDirectories})/[\\w./:@+-]*|(/[a-z._-]{1,16}\\d{0,3})+/?)$`),
];

/** The names of a resource's parameters that an operator has classified. `secret` wins. */
export interface SecretMarks {
  readonly secret: readonly string[];
  readonly public: readonly string[];
}

const unmarked: SecretMarks = { secret: [], public: [] };

/** Returns Holdfast's own parameters of a resource that only name its unit or its files. */
export function namingParametersOf(sid: string): readonly string[] {
  if (sid.startsWith('unit:')) return ['unit'];
  return sid.startsWith('compose:') ? ['directory', 'file'] : [];
}

export function isSecret(name: string, value: string, marks = unmarked): boolean {
  if (value === '') return false;
  if (marks.secret.includes(name)) return true;
  if (marks.public.includes(name)) return false;
  return isSecretName(name) || containsSecret(value) || !isHarmless(value);
}

/** The value may be a list. */
function isHarmless(value: string): boolean {
  return value.split(/[, ]+/).every((item) => harmlessForms.some((form) => form.test(item)));
}

/** The standard parameters of fence agents that say which device is meant, and how it is reached. */
const publicDeviceParameters = [
  ...['ip', 'ipaddr', 'ipport', 'plug', 'port', 'target', 'uuid', 'vmid', 'systems_uri', 'systems-uri', 'redfish_uri'],
  ...['username', 'login', 'privlvl', 'method', 'snmp_version', 'fingerprint', 'certificate', 'known_hosts'],
];

/** The rule for the parameters of fence devices, which nobody can mark. */
export function isDeviceSecret(name: string, value: string): boolean {
  return isSecret(name, value, containsSecret(value) ? unmarked : { secret: [], public: publicDeviceParameters });
}

/** True if an error may repeat this malformed probe: it has no login, query or arguments. */
export function isPlainProbe(text: string): boolean {
  return /^(tcp:|https?:\/\/)[\w.:/[\]-]*$/.test(text);
}

/** True if the name alone makes any value a secret. */
export function isSecretName(name: string): boolean {
  return secretName.test(name);
}

/** True if a part of the text seems to be a secret. False proves nothing. */
export function containsSecret(text: string): boolean {
  return embeddings.some((pattern) => pattern.test(text));
}

/** Names a notification channel without its arguments, which may be secrets. */
export function commandName([program]: readonly string[]): string {
  return `command ${program}`;
}

/** The same for a webhook. Anyone who knows the rest of its URL can post to it. */
export function webhookName(url: string): string {
  return `webhook ${new URL(url).origin}`;
}

export function channelNames(channels?: {
  readonly command: readonly string[] | null;
  readonly webhook: string | null;
}): string[] {
  const { command, webhook } = channels ?? {};
  return [...(command ? [commandName(command)] : []), ...(webhook ? [webhookName(webhook)] : [])];
}
