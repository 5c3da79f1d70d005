/** The selected resource: why it runs where it does, and everything that the user can do with it. */

import { useMemo, useState } from 'preact/hooks';
import type { ShownResource } from '../../../control/control.js';
import { typeOf } from '../../../core/names.js';
import { defaultsOf } from '../../../core/state/defaults.js';
import { changeFrom, labelOf, settingRows, shownSetting, withChange } from '../../entered-settings.js';
import type { ServiceView, View } from '../../view.js';
import { Described, useDescription } from '../forms/add-form.js';
import type { Propose } from '../forms/changes.js';
import { ChoiceField, fieldOf, submitting } from '../forms/forms.js';
import { SettingFields, Touched } from '../forms/resource-fields.js';
import type { Connection } from '../host.js';
import type { Send } from '../simulator.js';
import { Title } from './panel-title.js';

interface ServicePanelProps {
  readonly view: View;
  readonly sid: string;
  /** Null if the page is read-only. */
  readonly propose: Propose | null;
  readonly connection: Connection | null;
  readonly close: () => void;
  readonly send: Send;
}

export function ServicePanel({ view, sid, propose, connection, close, send }: ServicePanelProps) {
  const service = view.services.find((each) => each.sid === sid);
  const { explanation } = view;
  const configuration = view.configuration?.sid === sid ? view.configuration : null;
  if (service === undefined) return <Title text={`${sid} is gone`} close={close} />;
  return (
    <section class="panel">
      <Title text={sid} close={close} />
      {[service.title, service.comment].map((text) => text !== '' && <p key={text}>{text}</p>)}
      {service.detail !== null && (
        <p class={service.state === 'error' ? 'notable grave' : 'notable'}>
          {service.state === 'error' && <b>In error: </b>}
          {service.detail}
        </p>
      )}
      {propose !== null && <StateButtons service={service} propose={propose} />}
      <ConsoleLink view={view} service={service} connection={connection} />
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
      {propose !== null && <MoveForm view={view} service={service} propose={propose} />}
      {propose !== null && service.requested !== 'ignored' && <RareChanges service={service} propose={propose} />}
      {configuration !== null &&
        (propose === null ? (
          <Settings view={view} configuration={configuration} />
        ) : (
          <details>
            <summary>Settings{configuration.agent === '' ? '' : ' and parameters'}</summary>
            <SettingsForm
              key={sid}
              view={view}
              configuration={configuration}
              propose={propose}
              connection={connection}
            />
          </details>
        ))}
      {!view.isLive && <Breaks service={service} send={send} />}
    </section>
  );
}

function StateButtons({ service: { sid, state, requested }, propose }: { service: ServiceView; propose: Propose }) {
  const request = (wanted: 'started' | 'disabled') => (): void =>
    void propose({ path: '/v1/resources/{sid}', name: sid, body: { state: wanted, unset: [] } });
  const isOff = requested === 'stopped' || requested === 'disabled';
  return (
    <p class="buttons">
      {state === 'error' && (
        <>
          <button
            type="button"
            class="strong"
            onClick={() => propose({ path: '/v1/resources/{sid}/retry', name: sid, body: {} })}
          >
            Retry
          </button>
          <button type="button" onClick={request('disabled')}>
            Disable
          </button>
        </>
      )}
      {state !== 'error' && requested === 'started' && (
        <>
          <button type="button" onClick={() => propose({ path: '/v1/resources/{sid}/stop', name: sid, body: {} })}>
            Stop
          </button>
          <button type="button" onClick={() => propose({ path: '/v1/resources/{sid}/restart', name: sid, body: {} })}>
            Restart
          </button>
        </>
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

/** Consoles and disks are the business of cockpit-machines, on the node that has the VM. */
function ConsoleLink({
  view,
  service: { sid, node },
  connection,
}: Pick<ServicePanelProps, 'view' | 'connection'> & { service: ServiceView }) {
  const href =
    typeOf(sid) === 'vm' && node !== null ? connection?.links?.vmOf(sid.slice('vm:'.length), node, view.local) : null;
  if (!href) return null;
  return (
    <p>
      <a href={href} target={node === view.local ? '_top' : '_blank'} rel="noreferrer">
        Console and disks on {node}
      </a>
    </p>
  );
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
        <h4>Migrating to {target}</h4>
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
            Relocate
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
  readonly connection: Connection | null;
}

function SettingsForm({ view, configuration: current, propose, connection }: SettingsFormProps) {
  // The fields keep their initial values, so that another user's change is not taken for an edit by this one.
  const [configuration, setConfiguration] = useState(current);
  const [problem, setProblem] = useState('');
  const [saves, setSaves] = useState(0);
  const touched = useMemo(() => new Touched(), []);
  const description = useDescription(configuration.agent, connection);
  const defaults = defaultsOf(typeOf(configuration.sid), view.isProxmox === true);
  const save = (): void => {
    try {
      const { options, unset } = changeFrom(touched, configuration, defaults);
      const isSame = Object.keys(options).length === 0 && unset.length === 0;
      setProblem(isSame ? 'Nothing was changed.' : '');
      if (isSame) return;
      propose({ path: '/v1/resources/{sid}', name: configuration.sid, body: { ...options, unset } }, () => {
        setConfiguration(withChange(configuration, { options, unset }));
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
      <SettingFields groups={view.groups} configuration={configuration} defaults={defaults} />
      {problem !== '' && <p class="notable">{problem}</p>}
      <button type="submit">Save</button>
    </form>
  );
}

/** The settings that are not the default, for a read-only page. */
function Settings({ view, configuration }: { view: View; configuration: ShownResource }) {
  const defaults = defaultsOf(typeOf(configuration.sid), view.isProxmox === true);
  const rows = settingRows
    .map(([name, row]) => [labelOf(row), shownSetting(name, configuration, defaults)] as const)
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
