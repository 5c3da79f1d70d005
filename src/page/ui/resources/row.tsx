/** One resource in the list. It is drawn again only when it has changed. */

import equal from 'fast-deep-equal';
import { memo } from 'react';
import { activityText, placeOf } from '../../../status/activity.js';
import type { ServiceStatus } from '../../../status/report.js';
import { activities } from '../../../status/states.js';
import { useTools } from '../context.js';
import { ResourceLink } from '../kit/links.js';
import { ActionButton, ActionMenu } from '../kit/menu.js';
import { Standing } from '../kit/state.js';
import { Checkbox, Label, Td, Tr } from '../patternfly.js';
import { actionsFor, type TargetFor } from './actions.js';

interface RowProps {
  readonly service: ServiceStatus;
  readonly isChecked: boolean;
  /** It cannot leave its node, which is being emptied. */
  readonly isBlocked: boolean;
  /** An alert has its details. */
  readonly isExplained: boolean;
  readonly mark: (sids: readonly string[], isOn: boolean) => void;
  readonly targetFor: TargetFor;
}

export const ResourceRow = memo(function ResourceRow({
  service,
  isChecked,
  isBlocked,
  isExplained,
  mark,
  targetFor,
}: RowProps) {
  const { propose, isOld } = useTools();
  const { sid, activity, title, comment, detail, waitsFor } = service;
  const actions = propose === null ? [] : actionsFor(service, propose, targetFor);
  const [usual] = actions;
  const words = activityText(service);
  const note = isExplained || isOld || detail === words ? null : (waitsFor ?? detail);
  return (
    <Tr>
      {propose !== null && (
        <Td className="wide">
          <Checkbox
            id={`check-${sid}`}
            aria-label={`Check ${sid}`}
            isChecked={isChecked}
            onChange={(_, isOn) => mark([sid], isOn)}
          />
        </Td>
      )}
      <Td>
        <ResourceLink sid={sid} />
      </Td>
      <Td className="wide subtle" modifier="breakWord">
        {[title, comment].filter(Boolean).join(' · ')}
      </Td>
      <Td>
        <div className="row">
          <Standing
            bearing={activities[activity].bearing}
            words={service.requested === 'disabled' && activity === 'stopped' ? 'disabled' : words}
          />
          {isBlocked && !isOld && <Label status="warning">Cannot leave</Label>}
          {note && <small className="wide subtle">{note}</small>}
        </div>
      </Td>
      <Td>{placeOf(service)}</Td>
      {usual && (
        <Td>
          <div className="row end">
            <span className="wide">
              <ActionButton action={usual} isSmall label={`${usual.text} ${sid}`} />
            </span>
            <ActionMenu label={`Actions for ${sid}`} actions={actions} />
          </div>
        </Td>
      )}
    </Tr>
  );
}, equal);
