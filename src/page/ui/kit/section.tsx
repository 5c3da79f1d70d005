/** A card with a title, and a list of facts in one. */

import type { ReactNode } from 'react';
import {
  Card,
  CardBody,
  CardHeader,
  CardTitle,
  DescriptionList,
  DescriptionListDescription,
  DescriptionListGroup,
  DescriptionListTerm,
  Title,
} from '../patternfly.js';

export function Section({ title, actions, children }: { title: string; actions?: ReactNode; children: ReactNode }) {
  return (
    <Card isCompact component="section" aria-label={title}>
      <CardHeader hasWrap {...(actions ? { actions: { actions, hasNoOffset: true } } : {})}>
        <CardTitle>
          <Title headingLevel="h2" size="lg">
            {title}
          </Title>
        </CardTitle>
      </CardHeader>
      {children}
    </Card>
  );
}

/** A row without a value is left out. */
export function Facts({
  rows,
  term = '15ch',
}: {
  rows: readonly (readonly [term: string, value: ReactNode])[];
  term?: string;
}) {
  return (
    <CardBody>
      <DescriptionList isHorizontal isCompact horizontalTermWidthModifier={{ default: '11ch', md: term }}>
        {rows.map(
          ([name, value]) =>
            value && (
              <DescriptionListGroup key={name}>
                <DescriptionListTerm>{name}</DescriptionListTerm>
                <DescriptionListDescription>{value}</DescriptionListDescription>
              </DescriptionListGroup>
            ),
        )}
      </DescriptionList>
    </CardBody>
  );
}
