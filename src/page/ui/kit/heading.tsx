/** The top of a screen: its title, one sentence on its state, and its buttons. */

import { type ReactNode, useEffect, useRef } from 'react';
import { Breadcrumb, BreadcrumbItem, PageSection, Title } from '../patternfly.js';

export function Heading({ title, actions, children }: { title: string; actions?: ReactNode; children: ReactNode }) {
  const element = useRef<HTMLDivElement>(null);
  // The link that has led here is gone, and the focus with it.
  useEffect(() => {
    if (document.hasFocus() && document.activeElement === document.body)
      element.current?.focus({ preventScroll: true });
  }, []);
  return (
    <div className="heading" ref={element} tabIndex={-1}>
      <div className="stack tight">
        <Title headingLevel="h1" size="2xl">
          {title}
        </Title>
        <div className="row" role="status">
          {children}
        </div>
      </div>
      <div className="row">{actions}</div>
    </div>
  );
}

/** The page of one resource or node. */
export function Subpage({
  parent,
  href,
  name,
  children,
}: {
  parent: string;
  href: string;
  name: string;
  children: ReactNode;
}) {
  return (
    <>
      <PageSection type="breadcrumb">
        <Breadcrumb>
          <BreadcrumbItem to={href}>{parent}</BreadcrumbItem>
          <BreadcrumbItem isActive>{name}</BreadcrumbItem>
        </Breadcrumb>
      </PageSection>
      <PageSection>
        <div className="stack">{children}</div>
      </PageSection>
    </>
  );
}
