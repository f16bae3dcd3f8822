import { attempt } from '@limpet/core';
import { type AnyNode, parse } from 'acorn';

/**
 * The specifiers that a module loads whenever it runs to its end. That leaves out all in a function, a condition, a loop or a `try`, and
 * all after a `return`. Code that cannot be parsed has none.
 */
export function listCertainLoads(code: string, sourceType: 'script' | 'module'): readonly string[] {
  const options = { ecmaVersion: 'latest', sourceType, allowReturnOutsideFunction: true } as const;
  const specifiers: string[] = [];
  let isInDoubt = false;
  const visit = (node: AnyNode, isCertain: boolean): void => {
    const source = sourceOf(node, sourceType);
    if (isCertain && !isInDoubt && source?.type === 'Literal') specifiers.push(String(source.value));
    for (const child of childrenOf(node)) visit(child, isCertain && runsAllChildren(node));
    isInDoubt ||= node.type === 'ReturnStatement' || replacesRequire(node);
  };
  attempt(() => visit(parse(code, options), true), undefined);
  return specifiers;
}

const isRequire = (node: AnyNode | null | undefined): boolean => node?.type === 'Identifier' && node.name === 'require';

const replacesRequire = (node: AnyNode): boolean =>
  node.type === 'AssignmentExpression' ? isRequire(node.left) : 'id' in node && isRequire(node.id);

function sourceOf(node: AnyNode, sourceType: 'script' | 'module'): AnyNode | null | undefined {
  if (node.type === 'CallExpression')
    return sourceType === 'script' && isRequire(node.callee) ? node.arguments[0] : null;
  // The failure of an `import()` that is not awaited may be caught.
  if (node.type === 'AwaitExpression') return node.argument.type === 'ImportExpression' ? node.argument.source : null;
  return node.type !== 'ImportExpression' && 'source' in node ? node.source : null;
}

/** Leaves out the body of a function, unless it is called at once: tsx wraps a whole file in that way. */
function childrenOf(node: AnyNode): readonly AnyNode[] {
  if ('params' in node) return [];
  if (node.type === 'CallExpression' && 'params' in node.callee) {
    const { async, generator, params, body } = node.callee;
    if (!async && !generator && params.length === 0) return [body];
  }
  return Object.values(node)
    .flat()
    .filter((value) => typeof value?.type === 'string');
}

const unconditionalTypes: ReadonlySet<AnyNode['type']> = new Set([
  'Program',
  'BlockStatement',
  'ExpressionStatement',
  'VariableDeclaration',
  'VariableDeclarator',
  'ExportNamedDeclaration',
  'ExportDefaultDeclaration',
  'CallExpression',
  'NewExpression',
  'MemberExpression',
  'AwaitExpression',
  'SequenceExpression',
  'ArrayExpression',
  'ObjectExpression',
  'Property',
  'SpreadElement',
]);

const runsAllChildren = (node: AnyNode): boolean =>
  node.type === 'AssignmentExpression' ? node.operator === '=' : unconditionalTypes.has(node.type);

const aliasPattern = /module-alias|app-module-path|tsconfig-paths|NODE_PATH|module\.paths/;
/** Matches a specifier only where it is loaded: elsewhere, `'auth/register'` is the name of a view or a route. */
const specifierPattern = /(?:(?:require|import|getBuiltinModule)\s*\(|\b(?:import|from))\s*['"]([^'"\n]+)['"]/g;
const loaderPattern = /^(?:(?:node:)?module|[@\w][\w./-]*[/-](?:register|esm\/api))$/;

/** Whether the code may teach Node further names, so that a package that seems to be missing is not. The code may be TypeScript. */
export const mayChangeResolver = (code: string): boolean =>
  aliasPattern.test(code) || [...code.matchAll(specifierPattern)].some(([, name = '']) => loaderPattern.test(name));
