/** The cluster options by topic, the fence devices, and the muted warnings. */

import { isInForce, parseMutes } from '../../../status/warnings/mutes.js';
import { optionRows, optionTopics, shownOption } from '../../entered-options.js';
import { fenceLines } from '../../text/node-details.js';
import { useCluster, useTools } from '../context.js';
import { ActionButton } from '../kit/menu.js';
import { Facts, Section } from '../kit/section.js';
import { Lines } from '../kit/state.js';
import { Rows } from '../kit/table.js';
import { CardBody, Td, Tr } from '../patternfly.js';
import { OptionsEditor } from './options-editor.js';

const topics = [...new Set(Object.values(optionTopics))].filter((topic) => topic !== null);

export function SettingsTab() {
  const { options, fenceDevices } = useCluster().status;
  const { propose, open } = useTools();
  const nodes = [...new Set(fenceDevices.map(({ node }) => node))];
  return (
    <div className="columns even">
      {topics.map((topic) => (
        <Section
          key={topic}
          title={topic}
          actions={
            propose && (
              <ActionButton
                action={{ text: 'Edit', act: () => open(<OptionsEditor topic={topic} />) }}
                isSmall
                label={`Edit: ${topic}`}
              />
            )
          }
        >
          <Facts
            term="24ch"
            rows={optionRows.flatMap(([name, row]) =>
              optionTopics[name] === topic
                ? [[row.pveName, <Value key={name} text={shownOption(row, options[name])} help={row.help} />] as const]
                : [],
            )}
          />
        </Section>
      ))}
      <Section title="Fence devices">
        {nodes.length === 0 ? (
          <CardBody>
            There are none, so a failover waits for the watchdog of the lost node. To add some, run 'holdfast fence scan
            --add'.
          </CardBody>
        ) : (
          <Facts
            rows={nodes.map((node) => [
              node,
              <Lines
                key={node}
                label={node}
                lines={fenceLines(fenceDevices.filter((device) => device.node === node))}
              />,
            ])}
          />
        )}
      </Section>
      <Mutes />
    </div>
  );
}

function Value({ text, help }: { text: string; help: string }) {
  return (
    <>
      <div>{text || 'none'}</div>
      <small className="subtle">{help}</small>
    </>
  );
}

function Mutes() {
  const { options, wallMs } = useCluster().status;
  const { propose, connection } = useTools();
  const mutes = parseMutes(options.mutedWarnings).filter((mute) => isInForce(mute, wallMs));
  return (
    <Section title="Muted warnings">
      {mutes.length === 0 ? (
        <CardBody>No warning is muted. To accept a risk, open the details of its alert.</CardBody>
      ) : (
        <Rows label="Muted warnings" columns={['Warning', 'For', 'Until*', '']}>
          {mutes.map(({ code, subject, untilMs }) => (
            <Tr key={`${code} ${subject}`}>
              <Td>{code}</Td>
              <Td>{subject || 'Everything'}</Td>
              <Td className="wide">{untilMs === null ? 'It is unmuted' : connection.timeText(untilMs)}</Td>
              <Td>
                <div className="row end">
                  {propose && (
                    <ActionButton
                      isSmall
                      label={`Unmute ${code} ${subject}`}
                      action={{
                        text: 'Unmute',
                        act: () =>
                          propose({
                            path: '/v1/warnings/unmute',
                            name: '',
                            body: { code, subjects: subject === '' ? [] : [subject] },
                          }),
                      }}
                    />
                  )}
                </div>
              </Td>
            </Tr>
          ))}
        </Rows>
      )}
    </Section>
  );
}
