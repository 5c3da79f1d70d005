/** What `holdfast why` knows about the resets of a node. */

import type { Reads } from '../../../api/answers.js';
import type { NodeStatus } from '../../../status/report.js';
import { conditions } from '../../../status/states.js';
import { useCluster, useTools } from '../context.js';
import { get } from '../host.js';
import { Answered, Trouble, useAnswer } from '../kit/answer.js';
import { Section } from '../kit/section.js';
import { CardBody, CodeBlock, CodeBlockCode, ExpandableSection } from '../patternfly.js';

export function Resets({ node: { name, condition } }: { node: NodeStatus }) {
  const isLocal = name === useCluster().status.local.name;
  const { propose, connection } = useTools();
  if (isLocal) return <ResetList name={name} read={() => get(connection, '/v1/resets')} />;
  const isAway = conditions[condition].bearing === 'bad' || condition === 'offline';
  if (propose !== null && !isAway)
    return <ResetList name={name} read={() => get(connection, '/v1/nodes/{node}/resets', name)} />;
  return (
    <Section title="Resets">
      <CardBody>
        {isAway ? `Only ${name} knows them, and it does not answer.` : `To see them, open this page on ${name}.`}
      </CardBody>
    </Section>
  );
}

function ResetList({ name, read }: { name: string; read: () => Promise<Reads['/v1/resets']> }) {
  const { connection } = useTools();
  const { timeText } = connection;
  const answer = useAnswer(name, read, 10 * connection.pollMs);
  return (
    <Section title="Resets">
      <CardBody className="stack tight">
        <Answered answer={answer}>
          {({ resets, problem, examining }) => (
            <>
              {problem !== null && <Trouble text={problem} />}
              {examining && <p>Its agent is still reading the logs of the last boot.</p>}
              {resets.length === 0 && problem === null && !examining && <p>No reset of {name} is known.</p>}
              {resets.map(({ bootId, summary, lastSeenMs, bootedMs, evidence, lastLines }) => (
                <ExpandableSection key={bootId} toggleText={`${timeText(lastSeenMs ?? bootedMs)}: ${summary}`}>
                  <CodeBlock>
                    <CodeBlockCode>
                      {[
                        ...evidence.map(({ source, text }) => `${source}: ${text}`),
                        ...lastLines.map(({ atMs, text }) => `${timeText(atMs)} ${text}`),
                      ].join('\n')}
                    </CodeBlockCode>
                  </CodeBlock>
                </ExpandableSection>
              ))}
            </>
          )}
        </Answered>
      </CardBody>
    </Section>
  );
}
