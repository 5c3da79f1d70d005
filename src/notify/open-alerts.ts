/** Keeps the alerts that this node has raised on disk, so that the next agent ends them, even after a reset. */

import { z } from 'zod';
import type { KeptList } from '../ports/kept-list.js';
import type { Notification } from '../ports/notifier.js';

export const openAlertSchema = z.object({
  id: z.string(),
  event: z.string(),
  node: z.string().nullable(),
  title: z.string(),
  resources: z.array(z.string()).readonly(),
  codes: z.exactOptional(z.array(z.string()).readonly()),
});

export type OpenAlert = z.infer<typeof openAlertSchema>;

const mostKept = 200;

export class OpenAlerts {
  readonly #list: KeptList<OpenAlert>;
  /** Those of earlier agents. */
  #inherited: readonly OpenAlert[];

  constructor(list: KeptList<OpenAlert>) {
    this.#list = list;
    this.#inherited = list.items;
  }

  /** Call it for each message of an alert, also for one that another node sends. */
  note({ id, status, event, node, title, resources, codes }: Notification, isOwn: boolean): void {
    const others = this.#list.items.filter((each) => each.id !== id);
    if (status === 'problem' && isOwn)
      this.#list.replace([...others, { id, event, node, title, resources, ...(codes && { codes }) }].slice(-mostKept));
    else if (status === 'solved' && others.length < this.#list.items.length) this.#list.replace(others);
  }

  /** Returns the inherited alerts whose cause is gone, each once. */
  takeEnded(lasts: (alert: OpenAlert) => boolean): readonly OpenAlert[] {
    const ended = this.#inherited.filter((each) => !lasts(each));
    if (ended.length > 0) this.#inherited = this.#inherited.filter((each) => !ended.includes(each));
    return ended;
  }
}
