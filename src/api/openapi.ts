/**
 * Describes the status socket in OpenAPI 3.1. Paths and requests come from the route table, and answers from the types
 * in answers.ts, which `scripts/answer-schemas.mjs` translates during the build.
 */

import { readFileSync } from 'node:fs';
import * as z from 'zod';
import { changeTable } from '../control/changes/table.js';
import { configurationSchema } from '../control/configuration/schema.js';
import { resourceSettings } from '../core/state/settings.js';
import { examples } from './examples.js';
import { allowedQuery, isPrivileged, type Route } from './route.js';
import { packageVersion } from './version.js';

type Schema = Readonly<Record<string, unknown>>;
type Schemas = Readonly<Record<string, Schema>>;

interface AnswerSchemas {
  readonly reads: Schemas;
  readonly acts: Schemas;
  readonly others: Schemas;
  readonly schemas: Schemas;
}

const description =
  'HTTP on the Unix socket /run/holdfast/holdfast.sock. Releases may add routes, fields and enumerated values. See holdfast-api(7).';

type Settings = Readonly<Record<string, { readonly help: string }>>;

/** The requests whose fields are settings. They are described as on the command line. */
const settingsIn: Readonly<Record<string, Settings>> = {
  '/v1/resources': resourceSettings,
  '/v1/resources/{sid}': resourceSettings,
};

/** The query parameters of changes. */
const queries: Schemas = {
  'dry-run': { description: 'With 1, the answer is a preview, and nothing is changed.', schema: { enum: ['0', '1'] } },
  preview: {
    description:
      'The digest of a preview. If the effect now differs, nothing is changed, and the error is HF_PREVIEW_OUTDATED.',
  },
};

const json = (schema: Schema | undefined, example?: object) => ({ 'application/json': { schema, example } });

export function openApiDocument(routes: readonly Route[]): Schema {
  const file = new URL('../../../dist/bundle/bin/answer-schemas.json', import.meta.url);
  const answers = JSON.parse(readFileSync(file, 'utf8')) as AnswerSchemas;
  const paths: Record<string, Schema> = {};
  for (const route of routes)
    paths[route.path] = { ...paths[route.path], [route.method.toLowerCase()]: operationOf(route, answers) };
  return {
    openapi: '3.1.0',
    info: { title: 'Holdfast', version: packageVersion, description },
    paths,
    components: { schemas: answers.schemas },
  };
}

function operationOf(route: Route, answers: AnswerSchemas): Schema {
  const body = 'change' in route ? changeTable[route.change].body : 'act' in route ? route.body : undefined;
  return {
    operationId: `${route.method.toLowerCase()}${route.path.replace(/\W+(\w?)/g, (_, first: string) => first.toUpperCase())}`,
    summary: route.description,
    ...(isPrivileged(route) && { description: 'Needs root or the admin group.' }),
    parameters: parametersOf(route),
    ...(body && {
      requestBody: { content: json(requestSchemaOf(body, settingsIn[route.path]), Reflect.get(examples, route.path)) },
    }),
    responses: {
      200: { description: 'The answer.', content: contentOf(route, answers) },
      default: { description: 'An error.', content: json(answers.others.error) },
    },
  };
}

function parametersOf(route: Route): Schema[] {
  const text = { type: 'string' };
  const inPath = [...route.path.matchAll(/\{(\w+)\}/g)].map(([, name]) => ({
    name,
    in: 'path',
    required: true,
    schema: text,
  }));
  return [...inPath, ...allowedQuery(route).map((name) => ({ name, in: 'query', schema: text, ...queries[name] }))];
}

/** The agent checks more than JSON Schema can express, such as the form of names. */
function requestSchemaOf(body: z.ZodType, settings: Settings = {}): Schema {
  const { $schema: _dialect, ...schema } = z.toJSONSchema(body, { io: 'input', unrepresentable: 'any' });
  const described = Object.entries(schema.properties ?? {}).map(([name, field]) => {
    if (name === 'configuration') return [name, configurationSchema()];
    return [name, { ...Object(field), description: settings[name]?.help }];
  });
  return { ...schema, properties: Object.fromEntries(described) };
}

function contentOf(route: Route, { reads, acts, others }: AnswerSchemas): Schema {
  if ('change' in route) return json({ anyOf: [others.change, others.preview] });
  if ('act' in route) return json(acts[route.path]);
  if ('events' in route) return { 'text/event-stream': { schema: { type: 'string' }, 'x-data': others.event } };
  const { mediaType = 'application/json' } = 'read' in route ? route : {};
  return { [mediaType]: { schema: reads[route.path] } };
}
