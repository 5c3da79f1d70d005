/** Explains a syntax error in a TOML file. The parser says what it has expected, but not what the editor has done. */

import type { TomlError } from 'smol-toml';

/** Returns the parser's own words. The other lines of its message quote the file, which may have secrets. */
export function complaintIn(error: TomlError): string {
  const [complaint = ''] = error.message.replace(/^Invalid TOML document: /, '').split('\n');
  return complaint;
}

/** Returns a remedy for the line of the error, without quoting it. */
export function remedyForToml(error: TomlError, text: string): string {
  const line = text.split('\n')[error.line - 1] ?? '';
  if (/\r(?!$)/.test(line) || (text.includes('\r') && !text.includes('\n')))
    return 'save the file with LF as the line ending, because CR alone ends no line';
  if (/[‘’“”„]/.test(line)) return 'replace the typographic quotes with straight ones';
  if (/(?! )[\p{Z}\p{Cf}]/u.test(line))
    return 'replace the invisible character, such as a no-break space, with a space';
  if (/^\s*\[[^"']*[:/]/.test(line)) return 'put the name in quotes, as in [resources."vm:web"]';
  if (/^[^="']*=\s*(?!true\b|false\b|[-+]?\d+\s*$)[^\s"'[{]/.test(line)) return 'put the value in quotes';
  return 'correct this line';
}
