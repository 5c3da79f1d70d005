/** The page of one resource: what it is doing and why, where it can run, and its settings. */

import type { ShownResource } from '../../../control/control.js';
import type { CandidateNode, Explanation } from '../../../core/explain/explanation.js';
import { typeOf } from '../../../core/names.js';
import { isSecret } from '../../../core/secrets.js';
import { defaultsOf } from '../../../core/state/defaults.js';
import type { SettingTopic } from '../../../core/state/settings.js';
import { activityClause, placeOf } from '../../../status/activity.js';
import type { ServiceStatus } from '../../../status/report.js';
import { activities } from '../../../status/states.js';
import { labelOf, settingRows, settingTopics, shownSetting } from '../../entered-settings.js';
import { typeNames } from '../../text/resources.js';
import { EventLog } from '../activity/log.js';
import { TaskSection } from '../activity/tasks.js';
import { Alerts } from '../alerts.js';
import { useCluster, useTools } from '../context.js';
import type { Silence } from '../follow.js';
import { get } from '../host.js';
import { Answered, type Pending, useAnswer } from '../kit/answer.js';
import { Heading, Subpage } from '../kit/heading.js';
import { useKeys } from '../kit/keys.js';
import { NodeLink, ResourceLink } from '../kit/links.js';
import { ActionButton, ActionMenu } from '../kit/menu.js';
import { Facts, Section } from '../kit/section.js';
import { State } from '../kit/state.js';
import { Rows } from '../kit/table.js';
import { Button, CardBody, ExternalLinkAltIcon, Td, Tr } from '../patternfly.js';
import { go, hrefs } from '../route.js';
import { actionsFor } from './actions.js';
import { ParameterEditor, SettingsEditor } from './settings.js';
import { useTargets } from './targets.js';

const tones = { good: 'good', settled: 'off', passing: 'plain', bad: 'bad' } as const;

export function ResourcePage({ sid, silence }: { sid: string; silence: Silence | null }) {
  const { status, tasks } = useCluster();
  const { connection } = useTools();
  const service = status.services.find((each) => each.sid === sid);
  const explanation = useAnswer(sid, () => get(connection, '/v1/resources/{sid}/explanation', sid), connection.pollMs);
  const configuration = useAnswer(sid, () => get(connection, '/v1/resources/{sid}', sid), connection.pollMs);
  const leave = () => go(hrefs.tab('overview'));
  useKeys({ Escape: leave });
  const frame = { parent: `Cluster ${status.cluster.name ?? ''}`, href: hrefs.tab('overview'), name: sid };
  if (service === undefined) {
    return (
      <Subpage {...frame}>
        <Heading title={sid}>The cluster has no such resource. It may have been removed.</Heading>
        <Alerts silence={silence} about={() => false} />
      </Subpage>
    );
  }
  return (
    <Subpage {...frame}>
      <Heading title={sid} actions={<Actions service={service} />}>
        <State tone={tones[activities[service.activity].bearing]}>It {activityClause(service)}.</State>
      </Heading>
      <Alerts silence={silence} about={({ resources }) => resources.includes(sid)} />
      <div className="columns even">
        <Summary service={service} explanation={explanation} />
        <Section title="Where it can run">
          {silence === null ? (
            <Answered answer={explanation}>{({ nodes }) => <Candidates nodes={nodes} />}</Answered>
          ) : (
            <CardBody>Unknown while the agent does not answer.</CardBody>
          )}
        </Section>
      </div>
      {silence === null && (
        <Section title="Settings">
          <Answered answer={configuration}>{(known) => <Settings configuration={known} />}</Answered>
        </Section>
      )}
      <TaskSection title="Recent activity" tasks={tasks.filter((task) => task.sid === sid)} />
      <EventLog about={(entry) => entry.sid === sid} />
    </Subpage>
  );
}

function Actions({ service }: { service: ServiceStatus }) {
  const { local } = useCluster().status;
  const { propose, connection } = useTools();
  const targetFor = useTargets();
  const { sid, node } = service;
  const actions = propose === null ? [] : actionsFor(service, propose, targetFor);
  const buttons = actions.filter(({ text }, at) => at === 0 || text === 'Restart' || text === 'Stop');
  // Consoles and disks are the business of cockpit-machines, on the node that has the VM.
  const href =
    typeOf(sid) === 'vm' && node !== null && connection.links?.vmOf(sid.slice('vm:'.length), node, local.name);
  return (
    <>
      {href && (
        <Button
          variant="link"
          component="a"
          href={href}
          target={node === local.name ? '_top' : '_blank'}
          rel="noreferrer"
          icon={<ExternalLinkAltIcon />}
          iconPosition="end"
        >
          Console and disks
        </Button>
      )}
      {buttons.map((action, at) => (
        <ActionButton key={action.text} action={action} variant={at === 0 ? 'primary' : 'secondary'} />
      ))}
      <ActionMenu label="More actions" actions={actions.filter((action) => !buttons.includes(action))} />
    </>
  );
}

function Summary({ service, explanation }: { service: ServiceStatus; explanation: Pending<Explanation> }) {
  const { services } = useCluster().status;
  const { sid, title, comment, group, stack, requires = [] } = service;
  const { isOld } = useTools();
  const place = placeOf(service);
  const linked = (sids: readonly string[]) =>
    sids.length > 0 && (
      <span className="row">
        {sids.map((each) => (
          <ResourceLink key={each} sid={each} />
        ))}
      </span>
    );
  const sentences = isOld || explanation === null || explanation instanceof Error ? [] : explanation.sentences;
  return (
    <Section title="Overview">
      <Facts
        rows={[
          ['Description', [title, comment].filter(Boolean).join(' · ')],
          ['Type', typeNames[typeOf(sid)] ?? typeOf(sid)],
          [isOld ? 'Last known node' : 'Node', place !== null && <NodeLink name={place} />],
          ['Group', group],
          ['Stack', stack?.name],
          ['Requires', linked(requires)],
          ['Required by', linked(services.flatMap((each) => (each.requires?.includes(sid) ? each.sid : [])))],
          ['Why', sentences.length > 0 && sentences.map((sentence) => <p key={sentence}>{sentence}</p>)],
        ]}
      />
    </Section>
  );
}

const suitabilities = {
  best: ['good', 'Best choice'],
  possible: ['plain', 'Possible'],
  excluded: ['off', 'Not possible'],
} as const;

function Candidates({ nodes }: { nodes: readonly CandidateNode[] }) {
  return (
    <Rows label="Where it can run" columns={['Node', 'Placement', 'Why']}>
      {nodes.map(({ name, current, suitability, sentences }) => {
        const [tone, words] = suitabilities[suitability];
        return (
          <Tr key={name}>
            <Td>
              <NodeLink name={name} />
            </Td>
            <Td modifier="nowrap">
              <State tone={tone}>{current ? 'Its node' : words}</State>
            </Td>
            <Td>{sentences.join(' ')}</Td>
          </Tr>
        );
      })}
    </Rows>
  );
}

/** Each topic shows what differs from the defaults. */
function Settings({ configuration }: { configuration: ShownResource }) {
  const { proxmox } = useCluster().status;
  const { propose, open } = useTools();
  const { sid, agent, parameters } = configuration;
  const defaults = defaultsOf(typeOf(sid), proxmox !== undefined);
  const row = (title: string, lines: readonly string[], none: string, edit: () => void) =>
    [
      title,
      <span key={title} className="with-icon">
        <span>{lines.join('; ') || none}</span>
        {propose !== null && (
          <Button variant="link" isInline aria-label={`Edit: ${title}`} onClick={edit}>
            edit
          </Button>
        )}
      </span>,
    ] as const;
  const ofTopic = (topic: SettingTopic): string[] =>
    settingRows.flatMap(([name, setting]) => {
      const text = setting.topic === topic ? shownSetting(name, configuration, defaults) : '';
      const unit = name === 'memoryMiB' ? ' MiB' : '';
      return text === ''
        ? []
        : `${labelOf(setting)}: ${setting.type === 'boolean' ? (text === '1' ? 'yes' : 'no') : text}${unit}`;
    });
  const given = Object.entries(parameters).map(([name, value]) =>
    value === null || isSecret(name, value) ? `${name} is set` : `${name}=${value}`,
  );
  const topics = Object.entries(settingTopics) as [SettingTopic, string][];
  return (
    <Facts
      term="22ch"
      rows={[
        ['Resource agent', agent],
        ...(agent === '' && given.length === 0
          ? []
          : [row('Parameters', given, 'None', () => open(<ParameterEditor sid={sid} />))]),
        ...topics.map(([topic, title]) =>
          row(title, ofTopic(topic), 'Defaults', () => open(<SettingsEditor sid={sid} topic={topic} />)),
        ),
      ]}
    />
  );
}
