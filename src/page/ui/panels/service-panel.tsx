/** The selected resource: why it runs where it does, and everything that the user can do with it. */

import { useMemo, useState } from 'preact/hooks';
import type { ShownResource } from '../../../control/control.js';
import { changeFrom, labelOf, settingRows, shownSetting } from '../../entered-settings.js';
import type { ServiceView, View } from '../../view.js';
import { type Catalogue, Described, useDescription } from '../forms/add-form.js';
import type { Changes, Propose } from '../forms/changes.js';
import { ChoiceField, fieldOf, submitting } from '../forms/forms.js';
import { SettingFields, Touched } from '../forms/resource-fields.js';
import type { Send } from '../simulator.js';
import { Title } from './panel-title.js';

interface ServicePanelProps {
  readonly view: View;
  readonly sid: string;
  /** Null if the page is read-only. */
  readonly changes: Changes | null;
  readonly catalogue: Catalogue | null;
  readonly close: () => void;
  readonly send: Send;
}

export function ServicePanel({ view, sid, changes, catalogue, close, send }: ServicePanelProps) {
  const service = view.services.find((each) => each.sid === sid);
  const { explanation } = view;
  const configuration = view.configuration?.sid === sid ? view.configuration : null;
  if (service === undefined) return <Title text={`${sid} is gone`} close={close} />;
  return (
    <section class="panel">
      <Title text={sid} close={close} />
      {service.detail !== null && (
        <p class={service.state === 'error' ? 'notable grave' : 'notable'}>
          {service.state === 'error' && <b>In error: </b>}
          {service.detail}
        </p>
      )}
      {changes !== null && <StateButtons service={service} changes={changes} />}
      {explanation?.sid === sid && (
        <>
          {explanation.sentences.map((sentence, i) => (
            <p key={sentence} class={i === 0 ? '' : 'muted'}>
              {sentence}
            </p>
          ))}
          <h4>Node by node</h4>
          <dl>
            {explanation.nodes.map(({ name, sentences }) => (
              <div key={name}>
                <dt>{name}</dt>
                <dd>{sentences.join(' ')}</dd>
              </div>
            ))}
          </dl>
        </>
      )}
      {changes !== null && <MoveForm view={view} service={service} propose={changes.propose} />}
      {changes !== null && service.requested !== 'ignored' && (
        <RareChanges service={service} propose={changes.propose} />
      )}
      {configuration !== null &&
        (changes === null ? (
          <Settings configuration={configuration} />
        ) : (
          <details>
            <summary>Settings{configuration.agent === '' ? '' : ' and parameters'}</summary>
            <SettingsForm
              key={sid}
              view={view}
              configuration={configuration}
              propose={changes.propose}
              catalogue={catalogue}
            />
          </details>
        ))}
      {!view.isLive && <Breaks service={service} send={send} />}
    </section>
  );
}

function StateButtons({ service: { sid, state, requested, runsOn }, changes: { propose, retry } }: StateProps) {
  const request = (wanted: 'started' | 'disabled') => (): void =>
    propose({ path: '/v1/resources/{sid}', name: sid, body: { state: wanted, unset: [] } });
  const isOff = requested === 'stopped' || requested === 'disabled';
  return (
    <p class="buttons">
      {state === 'error' && (
        <>
          <button type="button" class="strong" onClick={() => retry(sid, runsOn !== null)}>
            Try again
          </button>
          <button type="button" onClick={request('disabled')}>
            Disable
          </button>
        </>
      )}
      {state !== 'error' && requested === 'started' && (
        <button type="button" onClick={() => propose({ path: '/v1/resources/{sid}/stop', name: sid, body: {} })}>
          Stop
        </button>
      )}
      {state !== 'error' && isOff && (
        <button type="button" onClick={request('started')}>
          Start
        </button>
      )}
      {requested === 'ignored' && (
        <button type="button" onClick={request('started')}>
          Manage it again
        </button>
      )}
      <button
        type="button"
        onClick={() => propose({ path: '/v1/resources/{sid}/remove', name: sid, body: { purge: false } })}
      >
        Remove
      </button>
    </p>
  );
}

interface StateProps {
  readonly service: ServiceView;
  readonly changes: Changes;
}

function RareChanges({ service: { sid, state, requested }, propose }: { service: ServiceView; propose: Propose }) {
  return (
    <details>
      <summary>Other changes</summary>
      {state !== 'error' && requested === 'started' && (
        <form
          onSubmit={submitting((form) =>
            propose({
              path: '/v1/resources/{sid}/stop',
              name: sid,
              body: { timeoutS: Number(fieldOf(form, 'seconds')) },
            }),
          )}
        >
          <label>
            Seconds <input type="number" name="seconds" min="0" max="86400" required placeholder="0: at once" />
          </label>
          <button type="submit">Stop within this time</button>
        </form>
      )}
      <p class="muted">Holdfast never starts, stops or moves an unmanaged resource, not even when its node is lost.</p>
      <p class="buttons">
        <button
          type="button"
          onClick={() => propose({ path: '/v1/resources/{sid}', name: sid, body: { state: 'ignored', unset: [] } })}
        >
          Leave unmanaged
        </button>
      </p>
    </details>
  );
}

// ---- moves ----

function MoveForm({ view, service, propose }: { view: View; service: ServiceView; propose: Propose }) {
  const { sid, node, state, target } = service;
  if (state === 'migrate') {
    return (
      <>
        <h4>Moving to {target}</h4>
        <p class="buttons">
          <button type="button" onClick={() => propose({ path: '/v1/resources/{sid}/cancel', name: sid, body: {} })}>
            Cancel the move
          </button>
        </p>
      </>
    );
  }
  const isHere = ({ name, phase }: View['nodes'][number]): boolean =>
    name !== node && phase !== 'lost' && phase !== 'proved';
  return (
    <details>
      <summary>Move it</summary>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          const kind = (event.submitter as HTMLButtonElement | null)?.value === 'relocate' ? 'relocate' : 'migrate';
          propose({
            path: `/v1/resources/{sid}/${kind}`,
            name: sid,
            body: { node: fieldOf(event.currentTarget, 'node') },
          });
        }}
      >
        <ChoiceField label="To" name="node" none="choose a node">
          {view.nodes.filter(isHere).map(({ name }) => (
            <option key={name}>{name}</option>
          ))}
        </ChoiceField>
        <p class="buttons">
          <button type="submit" value="migrate" title="It keeps running if its type supports live migration">
            Migrate
          </button>
          <button type="submit" value="relocate" title="It is stopped here and started there">
            Stop and start there
          </button>
        </p>
      </form>
    </details>
  );
}

// ---- settings ----

interface SettingsFormProps {
  readonly view: View;
  readonly configuration: ShownResource;
  readonly propose: Propose;
  readonly catalogue: Catalogue | null;
}

function SettingsForm({ view, configuration: current, propose, catalogue }: SettingsFormProps) {
  // The fields keep their initial values, so that another user's change is not taken for an edit by this one.
  const [configuration, setConfiguration] = useState(current);
  const [problem, setProblem] = useState('');
  const [saves, setSaves] = useState(0);
  const touched = useMemo(() => new Touched(), []);
  const description = useDescription(configuration.agent, catalogue);
  const save = (): void => {
    try {
      const { options, unset } = changeFrom(touched, configuration);
      const isSame = Object.keys(options).length === 0 && unset.length === 0;
      setProblem(isSame ? 'Nothing was changed.' : '');
      if (isSame) return;
      propose({ path: '/v1/resources/{sid}', name: configuration.sid, body: { ...options, unset } }, () => {
        const parameters = { ...configuration.parameters, ...options.parameters };
        for (const name of unset) delete parameters[name];
        const group = unset.includes('group') ? { group: null } : {};
        setConfiguration({ ...configuration, ...options, ...group, parameters });
        touched.clear();
        setSaves((count) => count + 1);
      });
    } catch (error) {
      setProblem((error as Error).message);
    }
  };
  return (
    <form key={saves} onInput={touched.note} onSubmit={submitting(save)}>
      {configuration.agent !== '' && (
        <>
          <p>{configuration.agent}</p>
          <Described description={description} values={configuration.parameters} />
        </>
      )}
      <SettingFields groups={view.groups} configuration={configuration} />
      {problem !== '' && <p class="notable">{problem}</p>}
      <button type="submit">Save</button>
    </form>
  );
}

/** The settings that are not the default, for a read-only page. */
function Settings({ configuration }: { configuration: ShownResource }) {
  const rows = settingRows
    .map(([name, row]) => [labelOf(row), shownSetting(name, configuration)] as const)
    .filter(([, text]) => text !== '');
  const agent = configuration.agent === '' ? [] : ([['Agent', configuration.agent]] as const);
  if (rows.length + agent.length === 0) return null;
  return (
    <>
      <h4>Settings</h4>
      <dl>
        {[...agent, ...rows].map(([label, text]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
    </>
  );
}

// ---- the simulator ----

function Breaks({ service: { sid, runsOn, isBroken }, send }: { service: ServiceView; send: Send }) {
  return (
    <>
      <h4>Break</h4>
      <p class="buttons">
        <button
          type="button"
          disabled={runsOn === null}
          onClick={() => send({ type: 'act', fault: { kind: 'resource-dies', sid } })}
        >
          Crash it
        </button>
        <button
          type="button"
          aria-pressed={isBroken}
          onClick={() => {
            const how = isBroken ? 'well' : 'cannot-start';
            send({ type: 'act', fault: { kind: 'resource-behaves', sid, how, rate: 1, seed: 1 } });
          }}
        >
          Make starts fail
        </button>
      </p>
    </>
  );
}
