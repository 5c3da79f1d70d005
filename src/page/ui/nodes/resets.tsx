/** What `holdfast why` knows about the resets of a node. */

import { useTools } from '../context.js';
import { get } from '../host.js';
import { Answered, Trouble, useAnswer } from '../kit/answer.js';
import { Section } from '../kit/section.js';
import { CardBody, CodeBlock, CodeBlockCode, ExpandableSection } from '../patternfly.js';

export function Resets({ name }: { name: string }) {
  const { connection } = useTools();
  const { timeText } = connection;
  const answer = useAnswer(name, () => get(connection, '/v1/nodes/{node}/resets', name), 10 * connection.pollMs);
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
