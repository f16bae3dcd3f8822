/** Generated programs that change a session's objects in place, and what an app sees when it runs one. */
import { types } from 'node:util';
import type { Encoded, SessionId } from '@limpet/core';
import * as fc from 'fast-check';
import type { SessionHandle } from '../engine/engine.ts';
import { nextRequest } from '../engine/engine-compliance.test-suite.ts';
import type { advanceBase, Base } from '../store/base.ts';
import type { readCells, showSession, storeCells } from '../store/stored-session.ts';
import type { Cell, jsonValues, typedValues } from '../store/values.ts';
import type { Harness, HarnessRequest } from './request-harness.test-suite.ts';

/** One build of the code under test. */
export interface Build {
  readonly Harness: typeof Harness;
  readonly advanceBase: typeof advanceBase;
  readonly readCells: typeof readCells;
  readonly showSession: typeof showSession;
  readonly storeCells: typeof storeCells;
  readonly jsonValues: typeof jsonValues;
  readonly typedValues: typeof typedValues;
}

type Fields = Record<string, unknown>;

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

/** Every object in the value, once. */
function objectsIn(value: unknown): Fields[] {
  const found = new Set(isObject(value) ? [value] : []);
  for (const object of found) for (const part of partsOf(object)) if (isObject(part)) found.add(part);
  return [...found];
}

const partsOf = (object: object): unknown[] =>
  types.isMap(object) || types.isSet(object) ? [...object.values()] : Object.values(object);

/** A text that tells apart all that the codec does: the order of keys, holes, -0, and which places share an object. */
function describe(value: unknown, seen = new Map<object, number>()): string {
  if (!isObject(value)) return Object.is(value, -0) ? '-0' : `${typeof value} ${String(value)}`;
  if (seen.has(value)) return `#${seen.get(value)}`;
  seen.set(value, seen.size);
  const [keys, parts] = [Object.keys(value), partsOf(value).map((part) => describe(part, seen))];
  const size = types.isDate(value) ? Date.prototype.getTime.call(value) : Array.isArray(value) ? value.length : '';
  return `${Object.getPrototypeOf(value)?.constructor.name}(${size})[${keys}]{${parts}}`;
}

class Line {}
class Lines extends Array {}
class Deadline extends Date {}

const define = (object: object, key: PropertyKey, value: unknown): unknown =>
  Reflect.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });

interface Place {
  readonly object: Fields;
  /** One of the object's keys, if it has any. */
  readonly key: string;
  /** Another object of the same attribute. */
  readonly other: Fields;
  readonly value: unknown;
}

/** Each is one kind of change in place. */
const edits = {
  assign: ({ object, key, value }) => define(object, key, value),
  negate: ({ object, key }) => typeof object[key] === 'number' && define(object, key, -object[key]),
  add: ({ object, value }) => define(object, Array.isArray(object) ? object.length : 'added', value),
  name: ({ object, value }) => define(object, '__proto__', value),
  remove: ({ object, key }) => Reflect.deleteProperty(object, key),
  removeLast: ({ object }) => Reflect.deleteProperty(object, Object.keys(object).at(-1) ?? ''),
  lengthen: ({ object }) => Array.isArray(object) && Reflect.set(object, 'length', object.length + 1),
  shorten: ({ object }) => Array.isArray(object) && Reflect.set(object, 'length', Math.max(0, object.length - 1)),
  renameLast({ object }) {
    const [key, value] = Object.entries(object).at(-1) ?? [];
    if (key !== undefined && Reflect.deleteProperty(object, key)) define(object, `${key}2`, value);
  },
  moveLast({ object, key }) {
    const value = object[key];
    if (Reflect.deleteProperty(object, key)) define(object, key, value);
  },
  setTime: ({ other }) => types.isDate(other) && Date.prototype.setTime.call(other, Number(other.getTime() === 0)),
  share: ({ object, key, other }) => define(object, key, other),
  shareEqual({ object, key }) {
    const twin = Object.values(object).find((part) => part !== object[key] && describe(part) === describe(object[key]));
    if (twin !== undefined) define(object, key, twin);
  },
  replaceByEqual: ({ object, key }) => Array.isArray(object[key]) && define(object, key, [...object[key]]),
  proxy: ({ object, key }) => Array.isArray(object[key]) && define(object, key, new Proxy(object[key], {})),
  getter: ({ object, key, value }) => Reflect.defineProperty(object, key, { get: () => value, enumerable: true }),
  hide: ({ object, key }) => Object.hasOwn(object, key) && Reflect.defineProperty(object, key, { enumerable: false }),
  symbol: ({ object }) => define(object, Symbol.for('mark'), 1),
  method: ({ object, key }) => define(object, key, Math.max),
  subclass({ object }) {
    const type = Array.isArray(object) ? Lines : types.isDate(object) ? Deadline : Line;
    if (!types.isMap(object) && !types.isSet(object)) Reflect.setPrototypeOf(object, type.prototype);
  },
  freeze: ({ object }) => Object.freeze(object),
} satisfies Record<string, (place: Place) => unknown>;

const leaf = fc.oneof(
  fc.constantFrom(0, -0, 1, 2.5, Number.NaN, '', 'new', 'Ā', true, null, undefined),
  fc.constantFrom(0, 1).map((ms) => new Date(ms)),
);
const { tree } = fc.letrec((tie) => ({
  tree: fc.oneof(
    { maxDepth: 2 },
    leaf,
    fc.array(tie('tree'), { maxLength: 3 }),
    fc.dictionary(fc.constantFrom('id', 'tags', '7'), tie('tree'), { noNullPrototype: true }),
  ),
}));
const anyValue = fc.oneof(
  { arbitrary: tree, weight: 12 },
  tree.map((part) => new Map([['key', part]])),
  tree.map((part) => new Set([part])),
);
/** The note decides whether the value gets an original, and which serializer writes it. */
const attribute = fc.record(
  {
    note: fc.constantFrom(0, 300, 300, 9_000).map((length) => 'n'.repeat(length)),
    lines: fc.array(anyValue, { maxLength: 3 }),
    twins: fc.constant([[undefined], [undefined]]),
    at: fc.constant(new Date(0)),
    count: fc.constant(0),
  },
  { noNullPrototype: true },
);

const name = fc.constantFrom('cart', 'cart', 'cart', 'user');
const step = fc.record({
  /** Up to two requests overlap. */
  by: fc.constantFrom(0, 0, 1),
  act: fc.oneof(
    {
      weight: 6,
      arbitrary: fc.record({
        kind: fc.constantFrom('edit', 'edit', 'edit', 'edit', 'edit and undo', 'update', 'edit an old reference'),
        name,
        edit: fc.constantFrom(...(Object.keys(edits) as (keyof typeof edits)[])),
        picks: fc.tuple(fc.nat(40), fc.nat(40), fc.nat(40)),
        value: anyValue,
      }),
    },
    fc.record({ kind: fc.constant('set'), name, value: attribute }),
    { weight: 3, arbitrary: fc.record({ kind: fc.constant('click'), name }) },
    {
      weight: 5,
      arbitrary: fc.record({ kind: fc.constantFrom('end', 'end', 'end', 'save', 'rollback', 'renew', 'kill') }),
    },
  ),
});

export const programs = fc.record({
  cart: attribute,
  user: attribute,
  steps: fc.array(step, { minLength: 5, maxLength: 25, size: 'max' }),
});

export type Program = typeof programs extends fc.Arbitrary<infer Drawn> ? Drawn : never;
type Act = Program['steps'][number]['act'];

/** A session as one request has it. */
interface Visit {
  readonly session: Fields;
  save(): unknown;
  /** The check before a response, which is left out if another request has ended the session. */
  validate?(): unknown;
  hasEnded?(): boolean;
  rollback?(): unknown;
  renew?(): unknown;
  update?(change: (session: Fields) => unknown): unknown;
  end(): unknown;
}

/** A process that keeps one session. */
interface SessionKeeper {
  begin(): Visit;
  /** Goes on from copies of the committed bytes, without the running requests. */
  kill(): void;
  committed(): unknown;
  /** Each write replaces this object. */
  bytesOf(name: string): Encoded | undefined;
}

const copyBytes = (attributes: ReadonlyMap<string, Encoded>): Map<string, Encoded> =>
  new Map([...attributes].map(([key, bytes]) => [key, Buffer.from(bytes)]));

/** An app with `session()`. */
export function ownSite(build: Build, values: Fields): SessionKeeper {
  let harness = new build.Harness();
  let id = harness.make(values);
  const follow = ({ owner }: HarnessRequest): void => {
    if (harness.committed(owner.id) !== null) id = owner.id;
  };
  return {
    begin() {
      const request = harness.begin(id);
      const { session, owner } = request;
      return {
        session,
        save: () => session.save().finally(() => follow(request)),
        validate() {
          // Each call refuses one of the two attributes at most.
          try {
            owner.assertCommittable();
          } finally {
            owner.assertCommittable();
          }
        },
        hasEnded: () => owner.handle()?.deleted === true,
        rollback: () => owner.rollback(),
        renew: () => owner.renew(),
        update: (change) => owner.update((draft) => change(draft as Fields)),
        end() {
          try {
            owner.assertCommittable();
          } finally {
            request.finish();
            follow(request);
          }
        },
      };
    },
    kill() {
      const request = nextRequest();
      const set = copyBytes((harness.engine.open(id, request) as SessionHandle).attributes);
      harness = new build.Harness();
      id = harness.engine.mint(null);
      const whole = { change: { set, remove: [] }, destroy: false, carries: [], answer: null, keyed: null, bury: null };
      void harness.engine.commit(harness.engine.create(id, request), request, whole);
    },
    committed: () => harness.committed(id),
    bytesOf(name) {
      const request = harness.begin(id);
      const bytes = request.owner.handle()?.attributes.get(name);
      request.finish();
      return bytes;
    },
  };
}

/** An app with a store, whose readers get their own objects or share them. */
export const storeSite =
  (format: 'jsonValues' | 'typedValues', sharesObjects: boolean) =>
  (build: Build, values: Fields): SessionKeeper => {
    const cellsOf = (session: Fields, known: Base['cells']) => build.storeCells(session, build[format], known);
    let attributes = new Map([...cellsOf(values, null)].map(([key, { bytes }]) => [key, bytes]));
    let shared = sharesObjects ? new Map<string, Cell>() : undefined;
    const read = (known?: Map<string, Cell>) => build.readCells({ attributes } as never, build[format], known);
    return {
      begin() {
        const cells = read(shared);
        const base = {
          id: '' as SessionId,
          cells,
          cookie: null,
          shared: shared && { cells: shared },
        } as unknown as Base;
        const session = build.showSession(cells, null, build[format]);
        const save = (): void => {
          const { changed } = build.advanceBase(base, cellsOf(session, base.cells), null);
          for (const [key, { bytes }] of changed) attributes.set(key, bytes);
        };
        return { session, save, end: save };
      },
      kill() {
        attributes = copyBytes(attributes);
        shared &&= new Map();
      },
      committed: () => build.showSession(read(), null, build[format]),
      bytesOf: (name) => attributes.get(name),
    };
  };

function editInPlace(root: unknown, { edit, picks, value }: Extract<Act, { edit: string }>): () => void {
  const objects = objectsIn(root);
  const [object, other] = [objects[picks[0] % objects.length], objects[picks[1] % objects.length]];
  if (object === undefined || other === undefined) return () => {};
  const keys = Object.keys(object);
  const key = keys[picks[2] % keys.length] ?? 'first';
  const before = object[key];
  edits[edit]({ object, key, other, value: structuredClone(value) });
  return () => define(object, key, before);
}

/** Returns what the app has seen at each step, its errors, and what was committed then. */
export async function runProgram(
  start: (values: Fields) => SessionKeeper,
  { steps, ...values }: Program,
): Promise<string[]> {
  const site = start(structuredClone(values));
  const visits: (Visit | undefined)[] = [];
  const references: unknown[] = [];
  const perform = async (by: number, act: Act): Promise<unknown> => {
    if (act.kind === 'kill') {
      visits.length = 0;
      return site.kill();
    }
    if (act.kind === 'click') {
      const click = site.begin();
      const seen = describe(click.session[act.name]);
      references.push(click.session[act.name]);
      click.end();
      return seen;
    }
    if (act.kind === 'edit an old reference') return void editInPlace(references.at(-1), { ...act, edit: 'assign' });
    visits[by] ??= site.begin();
    const visit = visits[by];
    if (act.kind === 'end') visits[by] = undefined;
    if (!('name' in act)) return await visit[act.kind]?.();
    if (act.kind === 'set') visit.session[act.name] = structuredClone(act.value);
    else if (act.kind === 'update') visit.update?.((draft) => void editInPlace(draft[act.name], act));
    else {
      // The encoding may or may not show these two, so only the check before a response is sure to find them.
      const needsCheck = act.edit === 'symbol' || act.edit === 'subclass';
      if (needsCheck && visit.hasEnded?.()) return null;
      const undo = editInPlace(visit.session[act.name], act);
      if (needsCheck) visit.validate?.();
      if (act.kind === 'edit and undo') {
        await visit.save();
        undo();
      }
    }
    references.push(visit.session[act.name]);
    return describe(visit.session[act.name]);
  };
  const trace: string[] = [];
  for (const { by, act } of [...steps, ...[0, 1].map((by) => ({ by, act: { kind: 'end' } as const }))]) {
    const result = await perform(by, act).catch((error: Error) => `throws ${error.message}`);
    trace.push(
      `${act.kind}: ${result}; committed ${describe(site.committed())}`.replace(
        /n{300,}/g,
        (note) => `${note.length} n`,
      ),
    );
  }
  return trace;
}
