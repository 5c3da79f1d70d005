/** Adds a resource of any type. */

import { useEffect, useMemo, useState } from 'preact/hooks';
import type { AgentDescription } from '../../../control/control.js';
import { defaultsOf } from '../../../core/state/defaults.js';
import { changeFrom } from '../../entered-settings.js';
import type { View } from '../../view.js';
import { type Connection, get } from '../host.js';
import type { Propose } from './changes.js';
import { ChoiceField, fieldOf, NodeField, submitting } from './forms.js';
import { ParameterFields, SettingFields, Touched } from './resource-fields.js';

const typeNames: Readonly<Record<string, string>> = {
  vm: 'VM',
  ct: 'container',
  compose: 'Compose project',
  unit: 'systemd unit',
  ocf: 'OCF resource agent',
};
const nameExamples: Readonly<Record<string, string>> = {
  vm: '100',
  ct: 'web',
  compose: 'wiki',
  unit: 'nginx',
  ocf: 'web',
};

interface AddFormProps {
  readonly view: View;
  readonly propose: Propose;
  readonly connection: Connection | null;
}

export function AddForm({ view, propose, connection }: AddFormProps) {
  const [type, setType] = useState('');
  const [agent, setAgent] = useState('');
  const [problem, setProblem] = useState('');
  const touched = useMemo(() => new Touched(), []);
  const description = useDescription(agent, connection);
  const defaults = defaultsOf(type, view.isProxmox === true);
  const chooseAgent = (name: string): void => {
    // Another agent may give the same name another meaning.
    touched.parameters.clear();
    setAgent(name);
  };
  const add = (form: HTMLFormElement): void => {
    const name = fieldOf(form, 'name');
    const node = fieldOf(form, 'node');
    try {
      const { options } = changeFrom(touched, null, defaults);
      setProblem('');
      propose(
        {
          path: '/v1/resources',
          name: '',
          body: {
            sid: name.startsWith(`${type}:`) ? name : `${type}:${name}`,
            ...options,
            ...(agent === '' ? {} : { agent }),
            ...(node === '' ? {} : { node }),
            ...(fieldOf(form, 'fix') === '' ? {} : { fix: true }),
          },
        },
        () => {
          form.reset();
          touched.clear();
          setType('');
          setAgent('');
        },
      );
    } catch (error) {
      setProblem((error as Error).message);
    }
  };
  return (
    <form onInput={touched.note} onSubmit={submitting(add)}>
      <ChoiceField
        label="Type"
        name="type"
        none="choose a type"
        onChoice={(chosen) => {
          setType(chosen);
          chooseAgent('');
        }}
      >
        {view.types.map((each) => (
          <option key={each} value={each}>
            {typeNames[each] ?? each} ({each})
          </option>
        ))}
      </ChoiceField>
      {type === 'ocf' && connection !== null && <AgentField connection={connection} choose={chooseAgent} />}
      <label>
        Name <input name="name" required placeholder={nameExamples[type] ?? ''} />
      </label>
      {type === 'compose' && (
        <label>
          Directory <input name="parameter.directory" required placeholder="/srv/wiki" />
        </label>
      )}
      {agent !== '' && <Described description={description} values={{}} />}
      <NodeField nodes={view.nodes} any="any node" />
      <details>
        <summary>More settings</summary>
        <SettingFields groups={view.groups} configuration={null} defaults={defaults} />
        {view.isLive && (
          <label class="check">
            <input type="checkbox" name="fix" /> Fix what prevents it, such as autostart at boot
          </label>
        )}
      </details>
      {problem !== '' && <p class="notable">{problem}</p>}
      <button type="submit">Add</button>
    </form>
  );
}

function AgentField({ connection, choose }: { connection: Connection; choose: (agent: string) => void }) {
  const [names, setNames] = useState<readonly string[] | string>([]);
  useEffect(() => {
    get(connection, '/v1/agents').then(
      ({ agents }) => setNames(agents),
      (error: Error) => setNames(error.message),
    );
  }, [connection]);
  if (typeof names === 'string') return <p class="notable">{names}</p>;
  const providers = [...new Set(names.map((name) => name.split(':')[1] ?? ''))];
  return (
    <ChoiceField label="Agent" name="agent" none="choose an agent" onChoice={choose}>
      {providers.map((provider) => (
        <optgroup key={provider} label={provider}>
          {names
            .filter((name) => name.split(':')[1] === provider)
            .map((name) => (
              <option key={name} value={name}>
                {name.split(':')[2]}
              </option>
            ))}
        </optgroup>
      ))}
    </ChoiceField>
  );
}

/** The description that an agent gives of itself, why it gives none, or null while it is being queried. */
type Description = AgentDescription | string | null;

export function useDescription(agent: string, connection: Connection | null): Description {
  const [known, setKnown] = useState<{ readonly agent: string; readonly description: Description } | null>(null);
  useEffect(() => {
    let isWanted = agent !== '';
    const show = (description: Description): void => {
      if (isWanted) setKnown({ agent, description });
    };
    if (isWanted && connection !== null)
      get(connection, '/v1/agents/{agent}', agent).then(show, (error: Error) => show(error.message));
    return () => {
      isWanted = false;
    };
  }, [agent, connection]);
  return known?.agent === agent ? known.description : null;
}

export function Described({
  description,
  values,
}: {
  description: Description;
  values: Readonly<Record<string, string | null>>;
}) {
  if (description === null) return <p class="muted">Asking the resource agent …</p>;
  if (typeof description === 'string') return <p class="notable">{description}</p>;
  return <ParameterFields key={description.agent} agent={description} values={values} />;
}
