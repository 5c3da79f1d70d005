/** Edits the settings of a resource, one topic at a time, or its parameters. */

import type { ReactNode } from 'react';
import type { ShownResource } from '../../../control/control.js';
import { typeOf } from '../../../core/names.js';
import { defaultsOf } from '../../../core/state/defaults.js';
import { type CommonSettings, type SettingTopic, splitList } from '../../../core/state/settings.js';
import { type Mergers, mergedList } from '../../drafts.js';
import { changeFrom, labelOf, settingRows, settingTopics, shownSetting } from '../../entered-settings.js';
import { type Editing, Editor } from '../changes/editor.js';
import { useCluster, useTools } from '../context.js';
import { get } from '../host.js';
import { enteredIn, ParameterFields, parameterPrefix, SettingFields, type Texts } from './fields.js';

const mergedNames = mergedList<string>((name) => name);

/** A list of resources is typed with commas. */
const mergers: Mergers<Texts> = Object.fromEntries(
  settingRows.flatMap(([name, { type }]) =>
    type === 'resources'
      ? [
          [
            name,
            (base: string, mine: string, theirs: string) =>
              mergedNames(splitList(base), splitList(mine), splitList(theirs)).join(','),
          ],
        ]
      : [],
  ),
);

function nameOf(field: string): string {
  const row = settingRows.find(([name]) => name === field)?.[1];
  return row === undefined ? field.slice(parameterPrefix.length) : labelOf(row);
}

interface ResourceEditorProps {
  readonly sid: string;
  readonly title: string;
  readonly children: (editing: Editing<Texts>, present: ShownResource, defaults: CommonSettings) => ReactNode;
}

function ResourceEditor({ sid, title, children }: ResourceEditorProps) {
  const { connection } = useTools();
  const defaults = defaultsOf(typeOf(sid), useCluster().status.proxmox !== undefined);
  const fieldsOf = (present: ShownResource): Texts => ({
    ...Object.fromEntries(settingRows.map(([name]) => [name, shownSetting(name, present, defaults)])),
    ...Object.fromEntries(
      Object.entries(present.parameters).map(([name, value]) => [parameterPrefix + name, value ?? '']),
    ),
  });
  return (
    <Editor
      title={`${title} of ${sid}`}
      button="Save"
      load={() => get(connection, '/v1/resources/{sid}', sid)}
      {...{ fieldsOf, mergers }}
      labelOf={nameOf}
      mutationsOf={({ changes }, present) => {
        const { options, unset } = changeFrom(enteredIn(changes), present, defaults);
        return [{ path: '/v1/resources/{sid}', name: sid, body: { ...options, unset } }];
      }}
    >
      {(editing, present) => children(editing, present, defaults)}
    </Editor>
  );
}

export function SettingsEditor({ sid, topic }: { sid: string; topic: SettingTopic }) {
  return (
    <ResourceEditor sid={sid} title={`${settingTopics[topic]}: settings`}>
      {(editing, _present, defaults) => <SettingFields {...editing} {...{ topic, defaults }} />}
    </ResourceEditor>
  );
}

export function ParameterEditor({ sid }: { sid: string }) {
  return (
    <ResourceEditor sid={sid} title="Parameters">
      {(editing, { agent, parameters }) => <ParameterFields {...editing} agent={agent} present={parameters} />}
    </ResourceEditor>
  );
}
