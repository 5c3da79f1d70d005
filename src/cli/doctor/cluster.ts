/** Merges the findings of all nodes, and adds what the cluster would survive and what to do next. */

import { compareText } from '../../core/names.js';
import { list } from '../../core/text.js';
import { checks, diagnose, type Facts, type Finding, rulesOutGood } from './checks.js';
import { survival } from './survival.js';

export function diagnoseCluster(facts: Facts): readonly Finding[] {
  const others = facts.hosts.flatMap((host) =>
    host.state === 'checked' ? host.findings.map((finding) => ({ ...finding, nodes: [host.node] })) : [],
  );
  const findings = merged([...diagnose(facts), ...others]);
  const all = (facts.status?.nodes ?? []).filter(({ state }) => state !== 'gone').length;
  // With --local, every line is about this node.
  const named = facts.hosts.length === 0 ? findings : findings.map((finding) => withNodeNames(finding, all));
  return [...named, ...survival(facts, findings), nextStep(findings, facts)];
}

/** Returns each finding once, with all nodes that have it. A check that only a newer node knows comes last. */
function merged(findings: readonly Finding[]): Finding[] {
  const known = Object.values(checks).flatMap((group) => group.map(({ name }) => name));
  return [...new Set([...known, ...findings.map(({ check }) => check)])].flatMap((name) => {
    const found = findings.filter(({ check }) => check === name);
    const isGood = !found.some(rulesOutGood);
    const same = new Map<string, Finding>();
    for (const finding of found) {
      const { level, text, remedy, nodes } = finding;
      if (level === 'good' && nodes.length === 0 && !isGood) continue;
      const key = JSON.stringify([level, text, remedy, nodes.length]);
      same.set(key, { ...finding, nodes: [...new Set([...(same.get(key)?.nodes ?? []), ...nodes])].sort(compareText) });
    }
    return [...same.values()].sort((a, b) => compareText(a.nodes[0] ?? '', b.nodes[0] ?? ''));
  });
}

/** The text names the nodes too, because monitoring may show nothing else. */
function withNodeNames(finding: Finding, all: number): Finding {
  const { nodes, text } = finding;
  if (nodes.length === 0) return finding;
  return { ...finding, text: `${nodes.length === all ? 'all nodes' : list(nodes)}: ${text}` };
}

/**
 * The checks by how much their remedies gain: first that a node can fail at all, then a switch, then that someone hears
 * of it, then speed. The others follow in their usual order.
 */
const gain: readonly string[] = [
  'agent',
  'corosync',
  'nodes',
  'watchdog',
  'quorum',
  'store',
  'boot',
  'services',
  'encryption',
  'sleep',
  'start-guard',
  'disk',
  'notifications',
  'fence-devices',
];

function nextStep(findings: readonly Finding[], { name }: Facts): Finding {
  const rank = ({ check, level }: Finding): number => {
    // While all links are down, the other remedies would not help.
    if (check === 'links' && level === 'problem') return -1;
    return (level === 'problem' ? 0 : 100) + (gain.includes(check) ? gain.indexOf(check) : gain.length);
  };
  const isOpen = (each: Finding): boolean => rulesOutGood(each) && !each.isMuted;
  const [first] = findings.filter((each) => isOpen(each) && each.remedy !== null).sort((a, b) => rank(a) - rank(b));
  const next = { check: 'next', nodes: [] };
  if (first === undefined) {
    const isWell = !findings.some(isOpen);
    const text = isWell ? 'nothing is left to set up' : 'see the findings above';
    return { ...next, level: isWell ? 'good' : 'note', text, remedy: null };
  }
  // What was never set up is set once for the cluster.
  const isElsewhere = first.missing === undefined && first.nodes.some((node) => node !== name);
  const remedy = isElsewhere ? `on ${list(first.nodes)}, ${first.remedy}` : first.remedy;
  return { ...next, level: 'note', text: `${first.check}: ${first.text}`, remedy };
}
