/** A resource on the card of its node, or among those that are not running. */

import { kindOf, stateText } from '../../text/resources.js';
import type { ServiceView } from '../../view.js';
import type { Choice } from '../choice.js';

interface ChipProps {
  readonly service: ServiceView;
  /** The node on whose card it is. */
  readonly node?: string;
  readonly choice: Choice;
  readonly choose: (choice: Choice) => void;
  /** Also shows the state of a resource that is running normally. */
  readonly hasState?: boolean;
}

export function ServiceChip({ service, node, choice, choose, hasState = false }: ChipProps) {
  const { sid } = service;
  const kind = kindOf(service);
  return (
    <button
      type="button"
      class={`chip ${kind}`}
      title={service.title || service.comment || undefined}
      aria-pressed={choice !== null && 'sid' in choice && choice.sid === sid}
      onClick={() => choose({ sid })}
    >
      {sid}
      {(hasState || kind !== 'running') && <span class="state"> {stateText(service, node)}</span>}
    </button>
  );
}
