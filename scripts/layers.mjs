// `node scripts/layers.mjs [DIRECTORY]` checks all imports: each layer of src/ may only import those that its row names, and
// no files may import each other in a circle. DIRECTORY is another repository, for tests.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';

// core/ decides everything, and has no side effects. So it may import neither packages nor modules of Node.
const core = {
  core: [],
  'core/state': ['core'],
  'core/placement': ['core', 'core/state'],
  'core/links': ['core', 'core/state'],
  'core/protocol': ['core', 'core/state', 'core/links'],
  'core/log': ['core', 'core/state', 'core/links', 'core/protocol'],
  'core/fencing': ['core', 'core/state', 'core/protocol', 'core/log'],
  'core/lrm': ['core', 'core/state', 'core/protocol', 'core/log'],
  'core/manager': ['core', 'core/state', 'core/placement', 'core/protocol', 'core/log', 'core/fencing'],
  'core/explain': ['core', 'core/state', 'core/placement', 'core/protocol', 'core/log', 'core/fencing', 'core/manager'],
  'core/node': [
    'core',
    'core/state',
    'core/placement',
    'core/links',
    'core/protocol',
    'core/log',
    'core/fencing',
    'core/lrm',
    'core/manager',
  ],
};
const allOfCore = Object.keys(core);
/** A running agent, with what it reports and what can be asked of it. */
const running = ['status', 'agent', 'control'];

/** Each layer, a folder of src/, and what it may import besides itself. */
const layers = {
  ...core,
  ports: allOfCore,
  wire: allOfCore,
  'proxmox/formats': allOfCore,
  host: [...allOfCore, 'ports', 'wire'],
  resets: [...allOfCore, 'ports', 'host'],
  incidents: [...allOfCore, 'ports'],
  status: [...allOfCore, 'ports', 'wire', 'resets', 'incidents'],
  agent: [...allOfCore, 'ports', 'wire', 'resets', 'incidents', 'status'],
  control: [...allOfCore, 'ports', 'wire', 'resets', 'incidents', 'status', 'agent'],
  notify: [...allOfCore, 'ports', 'resets', 'incidents', 'status', 'agent'],
  api: [...allOfCore, ...running, 'resets', 'incidents'],
  proxmox: [...allOfCore, 'proxmox/formats', 'ports', 'wire', 'host', 'incidents', ...running],
  sim: [...allOfCore, 'ports', 'wire', 'incidents', 'proxmox/formats', ...running],
  page: [...allOfCore, 'ports', 'incidents', ...running, 'sim', 'api'],
  daemon: [...allOfCore, 'ports', 'host', 'resets', 'incidents', ...running, 'notify', 'api', 'proxmox'],
  cli: [...allOfCore, 'proxmox/formats', 'proxmox', 'host', 'resets', 'incidents', ...running, 'api', 'sim', 'page'],
};

const root = process.argv[2] ?? dirname(dirname(fileURLToPath(import.meta.url)));
const files = ['src', 'scripts', 'test']
  .filter((folder) => existsSync(join(root, folder)))
  .flatMap((folder) => readdirSync(join(root, folder), { recursive: true }).map((file) => posix.join(folder, file)))
  .filter((file) => /\.tsx?$/.test(file) && !file.endsWith('.d.ts'))
  .sort();

/** The layer of a file in src/. core/ has several, and the simulator shares the parsers of proxmox/. */
function layerOf(path) {
  const [, top, folder, ...rest] = path.split('/');
  const isOwnLayer = top === 'core' ? rest.length > 0 : `${top}/${folder}` in layers;
  return isOwnLayer ? `${top}/${folder}` : top;
}

function importsOf(file) {
  const names = [];
  const visit = (node) => {
    const name = importedBy(node);
    if (name !== undefined && ts.isStringLiteralLike(name)) names.push(name.text);
    ts.forEachChild(node, visit);
  };
  visit(ts.createSourceFile(file, readFileSync(join(root, file), 'utf8'), ts.ScriptTarget.Latest));
  return names;
}

function importedBy(node) {
  if (ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) return node.moduleSpecifier;
  if (ts.isImportTypeNode(node)) return node.argument.literal;
  return ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword
    ? node.arguments[0]
    : undefined;
}

function problemWith(file, name) {
  if (!file.startsWith('src/')) return null;
  const from = layerOf(file);
  if (!name.startsWith('.')) {
    return from.startsWith('core') ? `${from}/ may import neither packages nor modules of Node` : null;
  }
  const to = layerOf(posix.join(posix.dirname(file), name));
  if (to === from || layers[from]?.includes(to)) return null;
  const allowed = layers[from] ?? [];
  return `${from}/ may only import ${allowed.length > 0 ? allowed.join(', ') : 'its own files'}`;
}

/** Returns the files of each circle, with the first one again at the end. */
function findCircles(graph) {
  const circles = [];
  const done = new Set();
  const path = [];
  const visit = (file) => {
    const at = path.indexOf(file);
    if (at >= 0) circles.push([...path.slice(at), file]);
    if (at >= 0 || done.has(file)) return;
    path.push(file);
    for (const next of graph.get(file) ?? []) visit(next);
    path.pop();
    done.add(file);
  };
  for (const file of graph.keys()) visit(file);
  return circles;
}

const problems = [];
const graph = new Map();
const sources = new Map(files.map((file) => [file.replace(/\.tsx?$/, '.js'), file]));
for (const file of files) {
  const imports = importsOf(file);
  for (const name of imports) {
    const problem = problemWith(file, name);
    if (problem !== null) problems.push(`${file} imports '${name}': ${problem} (scripts/layers.mjs)`);
  }
  const targets = imports.filter((name) => name.startsWith('.')).map((name) => posix.join(posix.dirname(file), name));
  graph.set(
    file,
    targets.flatMap((target) => sources.get(target) ?? []),
  );
}
for (const circle of findCircles(graph)) {
  problems.push(
    `${circle.join(' -> ')}: files may not import each other in a circle; move what they share into a file of its own`,
  );
}
for (const problem of problems) console.error(`layers: ${problem}`);
process.exitCode = problems.length > 0 ? 1 : 0;
