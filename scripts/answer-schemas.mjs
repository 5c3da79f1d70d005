// Turns the types of src/api/answers.ts into JSON Schema, for the OpenAPI document that src/api/openapi.ts serves.
import { mkdirSync, writeFileSync } from 'node:fs';
import ts from 'typescript';

const entry = 'src/api/answers.ts';
const { config } = ts.readConfigFile('tsconfig.json', ts.sys.readFile);
const program = ts.createProgram([entry], ts.convertCompilerOptionsFromJson(config.compilerOptions, '.').options);
const checker = program.getTypeChecker();
const names = new Map();
const schemas = {};

const is = (type, flags) => (type.flags & flags) !== 0;

function schemaOf(type) {
  if (is(type, ts.TypeFlags.Unknown)) return {};
  if (is(type, ts.TypeFlags.Null)) return { type: 'null' };
  if (is(type, ts.TypeFlags.BooleanLiteral)) return { const: checker.typeToString(type) === 'true' };
  if (type.isLiteral()) return { const: type.value };
  if (is(type, ts.TypeFlags.StringLike)) return { type: 'string' };
  if (is(type, ts.TypeFlags.NumberLike)) return { type: 'number' };
  if (type.isUnion()) return unionOf(type.types.filter((each) => !is(each, ts.TypeFlags.Undefined)));
  if (checker.isArrayType(type) || checker.isTupleType(type))
    return { type: 'array', items: schemaOf(type.getNumberIndexType()) };
  if (!is(type, ts.TypeFlags.Object | ts.TypeFlags.Intersection) || type.getCallSignatures().length > 0)
    throw new Error(`an answer in ${entry} contains ${checker.typeToString(type)}, which JSON cannot express`);
  const name = nameOf(type);
  if (name === null) return objectOf(type);
  if (!names.has(type)) {
    let unique = name;
    for (let number = 2; unique in schemas; number++) unique = `${name}${number}`;
    names.set(type, unique);
    // A type may contain itself.
    schemas[unique] = {};
    schemas[unique] = objectOf(type);
  }
  return { $ref: `#/components/schemas/${names.get(type)}` };
}

/** Returns null for a type that has no name of its own, such as a literal or a `Pick`. */
function nameOf(type) {
  if (type.aliasSymbol) return type.aliasTypeArguments ? null : type.aliasSymbol.name;
  return type.isClassOrInterface() ? type.symbol.name : null;
}

function unionOf(types) {
  const all = types.map(schemaOf);
  const isBoolean = [true, false].every((value) => all.some((each) => each.const === value));
  const values = all.flatMap((each) => ('const' in each ? [each.const] : []));
  const words = values.filter((value) => !isBoolean || typeof value !== 'boolean');
  const anyOf = all.filter((each) => !('const' in each));
  if (isBoolean) anyOf.unshift({ type: 'boolean' });
  if (words.length > 0) anyOf.unshift({ enum: words });
  return anyOf.length === 1 ? anyOf[0] : { anyOf };
}

/** JSON has neither the methods of a class nor its private fields. */
function dataOf(type) {
  return checker
    .getPropertiesOfType(type)
    .filter(({ flags, name }) => !(flags & ts.SymbolFlags.Method) && name[0] !== '#');
}

function fieldsOf(type) {
  const fieldOf = (field) => {
    const description = ts.displayPartsToString(field.getDocumentationComment(checker)).replaceAll('\n', ' ');
    return [field.name, { ...schemaOf(checker.getTypeOfSymbol(field)), ...(description && { description }) }];
  };
  const canExist = (field) => !is(checker.getNonNullableType(checker.getTypeOfSymbol(field)), ts.TypeFlags.Never);
  const isNull = (field) => is(checker.getTypeOfSymbol(field), ts.TypeFlags.Null);
  const fields = dataOf(type).filter((field) => canExist(field) || isNull(field));
  return Object.fromEntries(fields.map(fieldOf));
}

function objectOf(type) {
  const required = dataOf(type).filter((field) => !(field.flags & ts.SymbolFlags.Optional));
  const [index] = checker.getIndexInfosOfType(type);
  return {
    type: 'object',
    properties: fieldsOf(type),
    required: required.map(({ name }) => name),
    ...(index && { additionalProperties: schemaOf(index.type) }),
  };
}

const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry)));
const tableOf = (name) => fieldsOf(checker.getDeclaredTypeOfSymbol(exported.find((each) => each.name === name)));
const tables = { reads: tableOf('Reads'), acts: tableOf('Acts'), others: tableOf('OtherAnswers') };
mkdirSync('dist/bundle/bin', { recursive: true });
writeFileSync('dist/bundle/bin/answer-schemas.json', JSON.stringify({ ...tables, schemas }));
