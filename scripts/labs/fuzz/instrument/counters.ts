/** Adds a counter to each branch of a source file. The text keeps its lines, so a counter maps straight to the source. */

import ts from 'typescript';

export interface Counted {
  readonly text: string;
  /** The line on which the branch of each counter begins. */
  readonly branchLines: readonly number[];
  /** By line, the counter of the first code on it. Comments, types and closing brackets have none. */
  readonly counterOfLine: ReadonlyMap<number, number>;
}

const shortCircuits: ReadonlySet<ts.SyntaxKind> = new Set([
  ts.SyntaxKind.AmpersandAmpersandToken,
  ts.SyntaxKind.BarBarToken,
  ts.SyntaxKind.QuestionQuestionToken,
]);

/** @param first the index in `branchHits` of the file's first counter */
export function withCounters(text: string, first: number): Counted {
  const source = ts.createSourceFile('counted.ts', text, ts.ScriptTarget.Latest, true);
  const insertions: (readonly [offset: number, text: string])[] = [];
  const branchLines: number[] = [];
  const counterOfLine = new Map<number, number>();
  const lineOf = (node: ts.Node): number => source.getLineAndCharacterOfPosition(node.getStart()).line + 1;
  const newCounter = (node: ts.Node): number => first + branchLines.push(lineOf(node)) - 1;

  function visitStatements(statements: readonly ts.Statement[]): void {
    let counter: number | null = null;
    for (const statement of statements.filter((each) => !isErased(each))) {
      if (counter === null) {
        counter = newCounter(statement);
        insertions.push([statement.getStart(), `branchHits[${counter}]++;`]);
      }
      visit(statement, counter);
      if (mayLeave(statement)) counter = null;
    }
  }

  function visitBranch(node: ts.Node): void {
    const counter = newCounter(node);
    const isStatement = !ts.isExpression(node);
    insertions.push([node.getStart(), isStatement ? `{branchHits[${counter}]++;` : `(branchHits[${counter}]++,`]);
    visit(node, counter);
    insertions.push([node.end, isStatement ? '}' : ')']);
  }

  function visit(node: ts.Node, counter: number): void {
    if (isErased(node) || isPunctuation(node)) return;
    if (ts.isBlock(node)) {
      visitStatements(node.statements);
      return;
    }
    // The head of a function or of a case only counts through its body.
    const isHead = ts.isFunctionLike(node) || ts.isParameter(node) || ts.isCatchClause(node);
    if (!isHead && !ts.isCaseOrDefaultClause(node) && !counterOfLine.has(lineOf(node)))
      counterOfLine.set(lineOf(node), counter);
    if (ts.isCaseOrDefaultClause(node)) visitStatements(node.statements);
    else if (ts.isCatchClause(node)) visit(node.block, counter);
    else if (!ts.isParameter(node))
      ts.forEachChild(node, (child) => {
        if (isBranch(child, node)) visitBranch(child);
        else if (!isHead || ts.isBlock(child)) visit(child, counter);
      });
  }

  visitStatements(source.statements);
  return { text: inserted(text, insertions), branchLines, counterOfLine };
}

function isErased(node: ts.Node): boolean {
  return (
    ts.isTypeNode(node) ||
    ts.isTypeParameterDeclaration(node) ||
    ts.isInterfaceDeclaration(node) ||
    ts.isTypeAliasDeclaration(node) ||
    ts.isImportDeclaration(node) ||
    ts.isExportDeclaration(node)
  );
}

/** The `:` at the beginning of a line does not say that the branch behind it has run. */
function isPunctuation({ kind }: ts.Node): boolean {
  return kind >= ts.SyntaxKind.FirstPunctuation && kind <= ts.SyntaxKind.LastPunctuation;
}

function mayLeave(statement: ts.Statement): boolean {
  return (
    ts.isIfStatement(statement) ||
    ts.isIterationStatement(statement, false) ||
    ts.isSwitchStatement(statement) ||
    ts.isTryStatement(statement)
  );
}

/** True if `parent` can run without `node`. A block counts itself. */
function isBranch(node: ts.Node, parent: ts.Node): boolean {
  if (ts.isBlock(node)) return false;
  if (ts.isIfStatement(parent)) return node !== parent.expression;
  if (ts.isIterationStatement(parent, false)) return node === parent.statement;
  if (ts.isArrowFunction(parent)) return node === parent.body;
  if (ts.isConditionalExpression(parent)) return node === parent.whenTrue || node === parent.whenFalse;
  return ts.isBinaryExpression(parent) && shortCircuits.has(parent.operatorToken.kind) && node === parent.right;
}

/** Insertions at the same offset keep their order. */
function inserted(text: string, insertions: readonly (readonly [number, string])[]): string {
  let result = '';
  let from = 0;
  for (const [offset, addition] of [...insertions].sort(([a], [b]) => a - b)) {
    result += text.slice(from, offset) + addition;
    from = offset;
  }
  return result + text.slice(from);
}
