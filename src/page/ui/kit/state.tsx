/** A state as an icon with words. Only what needs attention gets a filled label, and an old state says that it is old. */

import type { ReactNode } from 'react';
import { capitalized } from '../../../core/text.js';
import type { Bearing } from '../../../status/states.js';
import type { DetailLine, Tone } from '../../text/node-details.js';
import { useTools } from '../context.js';
import {
  CheckCircleIcon,
  ExclamationCircleIcon,
  ExclamationTriangleIcon,
  Icon,
  InfoCircleIcon,
  Label,
  OutlinedQuestionCircleIcon,
  Progress,
  StopCircleIcon,
} from '../patternfly.js';

const looks = {
  good: [CheckCircleIcon, { status: 'success' }],
  notable: [ExclamationTriangleIcon, { status: 'warning' }],
  bad: [ExclamationCircleIcon, { status: 'danger' }],
  plain: [InfoCircleIcon, {}],
  off: [StopCircleIcon, {}],
} as const;

export function State({ tone, children }: { tone: Tone | 'off'; children: ReactNode }) {
  const { isOld } = useTools();
  const [Picture, colour] = isOld ? [OutlinedQuestionCircleIcon, {}] : looks[tone];
  return (
    <span className={isOld ? 'with-icon subtle' : 'with-icon'}>
      <Icon isInline {...colour}>
        <Picture className={'status' in colour ? '' : 'subtle'} />
      </Icon>
      <span>
        {isOld && 'Last known: '}
        {children}
      </span>
    </span>
  );
}

/** What a resource is doing, or the condition of a node. */
export function Standing({ bearing, words }: { bearing: Bearing; words: string }) {
  const { isOld } = useTools();
  const text = capitalized(words);
  if (isOld || bearing === 'good' || bearing === 'settled')
    return <State tone={bearing === 'good' ? 'good' : 'off'}>{text}</State>;
  return bearing === 'bad' ? <Label status="danger">{text}</Label> : <Label color="blue">{text}</Label>;
}

export function Lines({ label, lines }: { label: string; lines: readonly DetailLine[] }) {
  return (
    <ul className="stack tight" aria-label={label}>
      {lines.map(({ text, tone, share }) => (
        <li key={text}>
          {tone === 'plain' ? text : <State tone={tone}>{text}</State>}
          {share !== undefined && <Meter label={text} share={share} />}
        </li>
      ))}
    </ul>
  );
}

export function Meter({ label, share }: { label: string; share: number }) {
  return <Progress size="sm" value={Math.round(100 * share)} measureLocation="none" aria-label={label} />;
}
