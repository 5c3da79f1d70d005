/** Edits the cluster options of one topic. */

import { type ClusterOptions, defaultOptions } from '../../../core/state/settings.js';
import { type OptionTopic, optionChanges, optionRows, optionTopics, shownOption } from '../../entered-options.js';
import { demand, Editor } from '../changes/editor.js';
import { useTools } from '../context.js';
import { get } from '../host.js';
import { SelectField, TextField } from '../kit/fields.js';

export function OptionsEditor({ topic }: { topic: OptionTopic }) {
  const { connection } = useTools();
  const rows = optionRows.filter(([name]) => optionTopics[name] === topic);
  const fieldsOf = (options: ClusterOptions): Readonly<Record<string, string>> =>
    Object.fromEntries(rows.map(([name, row]) => [name, shownOption(row, options[name])]));
  return (
    <Editor
      title={topic}
      button="Preview"
      load={() => get(connection, '/v1/options')}
      fieldsOf={fieldsOf}
      labelOf={(field) => rows.find(([name]) => name === field)?.[1].pveName ?? field}
      mutationsOf={({ changes }, present) => {
        const body = optionChanges(new Map(Object.entries(changes).map(([name, text = '']) => [name, text])), present);
        demand(Object.keys(body).length > 0, 'Nothing has been changed.');
        return [{ path: '/v1/options', name: '', body }];
      }}
    >
      {({ values, set }) =>
        rows.map(([name, row]) => {
          const common = {
            label: row.pveName,
            help: row.help,
            value: values[name] ?? '',
            set: (text: string) => set({ [name]: text }),
          };
          const words = row.type === 'choice' ? row.words : row.type === 'boolean' ? [true, false] : null;
          if (words !== null)
            return (
              <SelectField
                key={name}
                {...common}
                choices={words.map((word) => [shownOption(row, word), shownOption(row, word)])}
              />
            );
          // The path alone would name a disk that nobody has initialized.
          return (
            <TextField
              key={name}
              {...common}
              isDisabled={name === 'heartbeatDisk'}
              placeholder={shownOption(row, defaultOptions[name]) || 'none'}
            />
          );
        })
      }
    </Editor>
  );
}
