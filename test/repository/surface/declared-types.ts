import { fileURLToPath } from 'node:url';
import {
  API,
  type Checker,
  type Program,
  SignatureKind,
  SymbolFlags,
  type Type,
  type Symbol as TypeSymbol,
} from 'typescript/sync';

const pathOf = (file: string): string => fileURLToPath(new URL(`../../../${file}`, import.meta.url));

/**
 * Reads built type declarations as lines of `path: type`. Each member of a union has its own line, so a wider type only adds lines. Limpet's
 * types are spelled out, so that their names and files may change; those of Node and of other packages are only named.
 */
export class DeclaredTypes {
  readonly #api = new API({ cwd: pathOf('.') });
  readonly #checker: Checker;
  readonly #program: Program;

  constructor() {
    const [project] = this.#api
      .createSnapshot({ openProjects: [pathOf('test/repository/surface/tsconfig.json')] })
      .getProjects();
    if (project === undefined) throw new Error('test/repository/surface/tsconfig.json cannot be opened');
    this.#checker = project.checker;
    this.#program = project.program;
  }

  close(): void {
    this.#api.close();
  }

  /** The exports of all entry points. An exported type is described once, and named wherever else it occurs. */
  describeExports(files: Readonly<Record<string, string>>): readonly string[] {
    const all = Object.entries(files).flatMap(([entry, file]) =>
      [...this.#exportsOf(file)].map(([name, symbol]) => ({ path: `${entry} ${name}`, name, symbol })),
    );
    const types = all.filter(({ symbol }) => symbol.flags & SymbolFlags.Type);
    const names = new Map(types.map(({ name, symbol }) => [this.#checker.getDeclaredTypeOfSymbol(symbol).id, name]));
    return [
      ...Object.keys(files),
      ...types.flatMap(({ path, symbol }) =>
        this.#spellOut(`${path} (type)`, this.#checker.getDeclaredTypeOfSymbol(symbol), names),
      ),
      ...all
        .filter(({ symbol }) => symbol.flags & SymbolFlags.Value)
        .flatMap(({ path, symbol }) => this.#describe(path, this.#checker.getTypeOfSymbol(symbol), names)),
    ];
  }

  /** The fields of one exported type. */
  describeType(file: string, name: string, path = ''): readonly string[] {
    const symbol = this.#exportsOf(file).get(name);
    if (symbol === undefined) throw new Error(`${file} does not export ${name}`);
    return this.#spellOut(path, this.#checker.getDeclaredTypeOfSymbol(symbol), new Map());
  }

  #exportsOf(file: string): ReadonlyMap<string, TypeSymbol> {
    const source = this.#program.getSourceFile(pathOf(file));
    const module = source && this.#checker.getSymbolAtLocation(source);
    if (module === undefined) throw new Error(`${file} is no module: run npm run build`);
    return new Map(
      this.#checker
        .getExportsOfModule(module)
        .map((one) => [one.name, one.flags & SymbolFlags.Alias ? this.#checker.getAliasedSymbol(one) : one]),
    );
  }

  /** `names`: types that are not spelled out here, because they are exported or contain this one. */
  #describe(path: string, type: Type | undefined, names: ReadonlyMap<number, string>): readonly string[] {
    if (type === undefined) return [];
    const name = names.get(type.id);
    return name === undefined ? this.#spellOut(path, type, names) : [`${path}: ${name}`];
  }

  #spellOut(path: string, type: Type, outer: ReadonlyMap<number, string>): readonly string[] {
    const checker = this.#checker;
    if (type.isUnionType() || type.isIntersectionType())
      return (type.getTypes() ?? []).flatMap((one) => this.#describe(`${path}${this.#tagOf(one)}`, one, outer));
    if (!type.isObjectType())
      return [`${path}: ${type.isBooleanLiteralType() ? 'boolean' : checker.typeToString(type)}`];
    const names = new Map(outer).set(type.id, outer.get(type.id) ?? '(recursive)');
    const typeArguments = type.isTypeReference() ? checker.getTypeArguments(type) : [];
    if (checker.isArrayType(type)) return this.#describe(`${path}[]`, typeArguments[0], names);
    if (checker.isTupleType(type))
      return typeArguments.flatMap((one, at) => this.#describe(`${path}[${at}]`, one, names));
    const symbol = type.getSymbol();
    if (symbol !== undefined && isForeign(symbol) && !symbol.name.startsWith('__')) {
      const inner = typeArguments.filter((one) => !one.isTypeParameter());
      return [`${path}: ${symbol.name}`, ...inner.flatMap((one, at) => this.#describe(`${path}<${at}>`, one, names))];
    }
    const lines = [
      ...(type.getBaseTypes() ?? []).flatMap((base) => {
        const parent = base.getSymbol();
        return parent !== undefined && isForeign(parent) ? [`${path} extends ${parent.name}`] : [];
      }),
      ...this.#describeCalls(path, type, SignatureKind.Call, names),
      ...this.#describeCalls(`${path} new`, type, SignatureKind.Construct, names),
      ...checker.getIndexInfosOfType(type).flatMap(({ valueType }) => this.#describe(`${path}.*`, valueType, names)),
      ...checker
        .getPropertiesOfType(type)
        .filter((one) => !isForeign(one) && !/^(?:__[#@]|#|prototype$)/.test(one.name))
        .flatMap((one) => this.#describe(`${path}.${one.name}`, checker.getTypeOfSymbol(one), names)),
    ];
    return lines.length > 0 ? lines : [`${path}: object`];
  }

  #describeCalls(path: string, type: Type, kind: SignatureKind, names: ReadonlyMap<number, string>): readonly string[] {
    const checker = this.#checker;
    return checker
      .getSignaturesOfType(type, kind)
      .flatMap((signature) => [
        ...signature
          .getParameters()
          .flatMap((one, at) => this.#describe(`${path}(${at})`, checker.getTypeOfSymbol(one), names)),
        ...this.#describe(`${path}()`, checker.getReturnTypeOfSignature(signature), names),
      ]);
  }

  /** Tells the members of a discriminated union apart. */
  #tagOf(type: Type): string {
    const kind = type.isObjectType() ? this.#checker.getPropertyOfType(type, 'kind') : undefined;
    const tag = kind && this.#checker.getTypeOfSymbol(kind);
    return tag?.isStringLiteralType() ? `{${tag.value}}` : '';
  }
}

const isForeign = ({ declarations }: TypeSymbol): boolean =>
  declarations.length > 0 && declarations.every(({ path }) => /\/node_modules\/|^bundled:/.test(path));
