/** Debian's Chromium, headless, for the tests and the labs. */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { type Browser, chromium, type Frame, type Page } from 'playwright-core';

export const chromiumPath = '/usr/bin/chromium';

const quiet = [
  ...['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-component-update', '--disable-sync'],
  '--disable-background-networking',
];

export function launchChromium(executablePath = chromiumPath, args: readonly string[] = []): Promise<Browser> {
  return chromium.launch({
    executablePath,
    args: [...quiet, ...(process.getuid?.() === 0 ? ['--no-sandbox'] : []), ...args],
  });
}

/** Returns what axe-core objects to in the document, one line for each rule. */
export async function accessibilityFaults(document: Page | Frame): Promise<string[]> {
  await document.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'));
  return document.evaluate<string[]>(`axe.run().then(({ violations }) =>
    violations.map(({ id, nodes }) => id + ': ' + nodes.map(({ html }) => html.slice(0, 120)).slice(0, 3).join(' ')))`);
}
