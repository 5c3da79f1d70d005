/** Fits the page into Cockpit's shell. Only a shell on PatternFly 6, as in Debian 13, is made for a rounded panel. */

import './shell.css';

export function fitIntoShell(): void {
  const shell = frameElement?.ownerDocument.documentElement;
  const isOlder = shell !== undefined && getComputedStyle(shell).getPropertyValue('--pf-t--global--spacer--md') === '';
  document.documentElement.classList.toggle('in-older-shell', isOlder);
}
