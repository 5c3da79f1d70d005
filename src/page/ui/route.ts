/** What the page shows is in its address, so that Back, a reload and links work. Cockpit's shell follows the same hash. */

import { useMemo, useSyncExternalStore } from 'react';

export const tabs = {
  overview: 'Overview',
  nodes: 'Nodes',
  rules: 'Rules',
  activity: 'Activity',
  settings: 'Settings',
};

export type TabName = keyof typeof tabs;

export interface Route {
  readonly tab: TabName;
  /** The resource or the node whose own page is shown; otherwise null. */
  readonly sid: string | null;
  readonly node: string | null;
}

const named = (name: string): string => encodeURIComponent(name).replaceAll('%3A', ':');

export const hrefs = {
  tab: (tab: TabName): string => (tab === 'overview' ? '#/' : `#/${tab}`),
  resource: (sid: string): string => `#/resources/${named(sid)}`,
  node: (name: string): string => `#/nodes/${named(name)}`,
};

export function go(href: string): void {
  location.hash = href;
}

export function useRoute(): Route {
  const hash = useSyncExternalStore(onHashChange, () => location.hash);
  return useMemo(() => routeOf(hash), [hash]);
}

function onHashChange(listener: () => void): () => void {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}

function routeOf(hash: string): Route {
  const [, first = '', second] = /^#\/([a-z]+)(?:\/([^?]+))?/.exec(hash) ?? [];
  // Unlike decodeURIComponent, this accepts a mistyped escape.
  const name = second === undefined ? null : new URLSearchParams(`name=${second}`).get('name');
  const tab = Object.hasOwn(tabs, first) ? (first as TabName) : 'overview';
  return { tab, sid: first === 'resources' ? name : null, node: first === 'nodes' ? name : null };
}
