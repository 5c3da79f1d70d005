/** The screens that have no cluster to show. Each names the next step. */

import { Component, type ComponentType, type ReactNode } from 'react';
import { capitalized } from '../../core/text.js';
import type { StatusReport } from '../../status/report.js';
import { useTools } from './context.js';
import { Command } from './kit/command.js';
import { ActionButton } from './kit/menu.js';
import { Section } from './kit/section.js';
import {
  CardBody,
  ClusterIcon,
  EmptyState,
  EmptyStateBody,
  Page,
  PageSection,
  PlugIcon,
  Spinner,
} from './patternfly.js';

function Empty({
  title,
  icon,
  text,
  children,
}: {
  title: string;
  icon: ComponentType;
  text: string;
  children?: ReactNode;
}) {
  return (
    <PageSection>
      <div className="stack narrow-column">
        <EmptyState headingLevel="h1" icon={icon} titleText={title} variant="lg">
          <EmptyStateBody>{text}</EmptyStateBody>
        </EmptyState>
        {children}
      </div>
    </PageSection>
  );
}

function Step({ title, text, command }: { title: string; text: string; command: string }) {
  return (
    <Section title={title}>
      <CardBody className="stack tight">
        <p>{text}</p>
        <Command text={command} />
      </CardBody>
    </Section>
  );
}

export function Waiting() {
  return <Empty title="Asking the agent" icon={Spinner} text="" />;
}

export function InvalidLink({ why }: { why: string }) {
  return (
    <Page sidebar={null} isContentFilled>
      <Empty title="This link cannot be used" icon={PlugIcon} text={capitalized(why)} />
    </Page>
  );
}

/** Without it, React blanks the page. An open tab may meet an upgraded agent that has new states. */
export class Fallback extends Component<{ children: ReactNode }, { error: Error | null }> {
  override state: { error: Error | null } = { error: null };

  static getDerivedStateFromError(error: Error): { error: Error } {
    return { error };
  }

  override render(): ReactNode {
    const { error } = this.state;
    if (error === null) return this.props.children;
    return (
      <Page sidebar={null} isContentFilled>
        <Empty
          title="The page has failed"
          icon={PlugIcon}
          text={`The cluster is not affected. The error was: ${error.message}`}
        >
          <div className="row">
            <ActionButton action={{ text: 'Reload the page', act: () => location.reload() }} variant="primary" />
          </div>
        </Empty>
      </Page>
    );
  }
}

const storedAs = 'holdfast-nodes';

/** A page that is opened while the agent is stopped cannot ask for the other nodes. */
export function rememberNodes({ local, nodes }: StatusReport): void {
  const text = JSON.stringify([local.name, ...nodes.flatMap(({ name }) => (name === local.name ? [] : name))]);
  if (localStorage.getItem(storedAs) !== text) localStorage.setItem(storedAs, text);
}

export function NoAgent({ why }: { why: string }) {
  const { links } = useTools().connection;
  const [local, ...others]: readonly string[] = JSON.parse(localStorage.getItem(storedAs) ?? '[]');
  return (
    <Empty
      title="The agent does not answer"
      icon={PlugIcon}
      text={`${capitalized(why)} This page continues as soon as it answers.`}
    >
      {links !== null && (
        <>
          <Step title="Start the agent" text="Run this as root on this host." command="systemctl start holdfast" />
          <div className="row">
            {others.map((name) => (
              <ActionButton
                key={name}
                action={{ text: `Continue on ${name}`, href: links.pageOf(name, local ?? null) }}
              />
            ))}
          </div>
        </>
      )}
    </Empty>
  );
}

export function NoCluster() {
  return (
    <Empty
      title="This host is not in a cluster yet"
      icon={ClusterIcon}
      text="Nothing on it can fail over. A cluster needs three hosts, or two and a witness. This page continues as soon as the host has joined one."
    >
      <Step
        title="Create a cluster"
        text="Run this as root on one host, with your own names and addresses. It prints a token for the others."
        command="holdfast cluster create office node1=192.0.2.1 node2=192.0.2.2 node3=192.0.2.3"
      />
      <Step
        title="Join a cluster"
        text="If you have a token, run this as root on this host. It asks for the token."
        command="holdfast cluster join"
      />
    </Empty>
  );
}
