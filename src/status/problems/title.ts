/** The title of a warning or a problem. It fits on one line of a terminal, however long the names are. */

import { list } from '../../core/text.js';

export const maxTitleCharacters = 80;
/** The resources are counted if their names take more room than this. */
const maxNamesCharacters = 32;

export interface Titled {
  readonly node?: string | null | undefined;
  readonly resources: readonly string[];
}

/** Puts the names in the place of `{node}` and `{resources}`. */
export function titleOf(template: string, { node, resources }: Titled): string {
  const title = template.replace(/\{(node|resources)\}/g, (_all, name: string, at: number) => {
    if (name === 'node') return node ?? (at === 0 ? 'This node' : 'this node');
    if (resources.length === 0) return at === 0 ? 'A resource' : 'a resource';
    const isNamed = resources.length === 1 || (resources.length <= 3 && list(resources).length <= maxNamesCharacters);
    return isNamed ? list(resources) : `${resources.length} resources`;
  });
  return title.length <= maxTitleCharacters ? title : `${title.slice(0, maxTitleCharacters - 1)}…`;
}

/** Only the name of a resource has a colon. */
export function resourcesAmong(subjects: readonly string[]): string[] {
  return subjects.filter((subject) => subject.includes(':'));
}
