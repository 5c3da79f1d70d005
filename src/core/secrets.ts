/** Decides which values are secrets. Neither resource agents nor fence agents say so, so this goes by names and forms. */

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

export function isSecret(name: string, value: string): boolean {
  return secretName.test(name) || containsSecret(value);
}

/** True if a part of the text seems to be a secret. */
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
