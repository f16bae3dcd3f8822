import * as fc from 'fast-check';

export const kinds = ['express', 'lru', 'fastify', 'fastify-11.2'] as const;
export type Kind = (typeof kinds)[number];

export const isFastify = (kind: Kind): boolean => kind.startsWith('fastify');

/** A change of `req.session` (`act`) or a store call (`call`), as test/apps/sessions/store-programs.cjs runs it. */
export interface Operation {
  readonly act?: string;
  readonly call?: string;
  /** `own`, `user-<n>` for the session of that user, or a key of the app. */
  readonly key?: string;
  readonly name?: string;
  readonly value?: unknown;
  readonly hours?: number | null;
  /** When the app waits for the callback. With `never` it passes none. */
  readonly wait?: 'at once' | 'later' | 'never';
}

interface Common {
  /** One of the two stores of the kind. */
  readonly variant: 'sparing' | 'eager';
  readonly user: number;
  readonly operations: readonly Operation[];
}

export type Step =
  | (Common & { readonly by: 'request' | 'timer' | 'socket' })
  /** The request reads its session, waits for the steps in `meanwhile`, and then runs its operations. */
  | (Common & { readonly by: 'slow request'; readonly meanwhile: readonly Step[] })
  | { readonly by: 'kill' };

const name = fc.constantFrom('a', 'b', 'update', '$life');
const value = fc.constantFrom<unknown>(1, 2, 'text', null, 'date', { deep: [1] }, []);
const appKey = fc.constantFrom('key', 'record-507f1f77bcf86cd799439011');
const userKey = fc.constantFrom('user-0', 'user-1');
const wait = fc.constantFrom('at once', 'later', 'never');
const act = (text: string): fc.Arbitrary<Operation> => fc.constant({ act: text });

function callsOf(kind: Kind, key: fc.Arbitrary<string>): fc.Arbitrary<Operation> {
  // The store of @fastify/session returns an expired session, and leaves the check to its middleware.
  const hours = isFastify(kind) ? fc.constantFrom(null, 3) : fc.constantFrom(null, 3, -1);
  const answered = fc.constantFrom('at once', 'later');
  const common = [
    fc.record({ call: fc.constant('get'), key, wait: answered }),
    fc.record({ call: fc.constant('set'), key, name, value, hours, wait }),
    fc.record({ call: fc.constant('destroy'), key, wait }),
    fc.record({ act: fc.constant('edit'), key, name, value: fc.constant('edited') }),
  ];
  if (isFastify(kind)) return fc.oneof(...common);
  return fc.oneof(
    ...common.map((arbitrary) => ({ arbitrary, weight: 3 })),
    { arbitrary: fc.record({ call: fc.constant('touch'), key, hours, wait }), weight: 3 },
    { arbitrary: fc.record({ call: fc.constantFrom('all', 'length'), wait: answered }), weight: 2 },
    { arbitrary: fc.record({ call: fc.constant('clear'), wait }), weight: 1 },
  );
}

const change: fc.Arbitrary<Operation> = fc.oneof(
  fc.record({ act: fc.constant('assign'), name, value }),
  fc.record({ act: fc.constant('remove'), name }),
  fc.record({ act: fc.constant('push'), value: fc.nat(9) }),
);

/** Programs that use the two stores of a kind. */
export function programsOf(kind: Kind, hasKills: boolean): fc.Arbitrary<readonly Step[]> {
  const methods = [
    'look',
    'save',
    'reload',
    'regenerate',
    'destroy',
    ...(isFastify(kind) ? [] : ['generate', 'remember']),
  ];
  const some = <Item>(item: fc.Arbitrary<Item>) => fc.array(item, { minLength: 1, maxLength: 4 });
  const variant = fc.constantFrom('sparing', 'eager');
  const user = fc.nat(1);
  const step = (by: Step['by'], operations: fc.Arbitrary<readonly Operation[]>) =>
    fc.record({ by: fc.constant(by), variant, user, operations }) as fc.Arbitrary<Step>;
  const anyCall = callsOf(kind, fc.oneof(appKey, userKey));
  const inRequest = fc.oneof(change, change, fc.oneof(...methods.map(act)), anyCall, callsOf(kind, fc.constant('own')));
  // A socket's session is old. It reloads before it changes, because saving the old values is an overlap.
  const reloaded = fc.tuple(change).map((changes) => [{ act: 'reload' }, ...changes, { act: 'save' }]);
  const inSocket = fc.oneof(some(anyCall), reloaded, ...(isFastify(kind) ? [] : [fc.tuple(act('prolong'))]));
  const overlapping = fc.constantFrom<[Step['by'], Operation]>(
    ['request', { act: 'assign', name: 'fast', value: 1 }],
    ['request', { act: 'remove', name: 'a' }],
    ['request', { act: 'regenerate' }],
    ['request', { act: 'destroy' }],
    ['timer', { call: 'destroy', key: 'user', wait: 'never' }],
    ['timer', { act: 'edit', key: 'user', name: 'b', value: 'edited' }],
    ...(isFastify(kind) ? [['request', { act: 'push', value: 'fast' }] as [Step['by'], Operation]] : []),
  );
  const slowChanges = [[], [{ act: 'assign', name: 'slow', value: 1 }], [{ act: 'remove', name: 'early' }]];
  const slow = fc
    .record({
      variant,
      user,
      overlaps: fc.array(overlapping, { minLength: 1, maxLength: 2 }),
      operations: fc.constantFrom<Operation[]>(
        ...slowChanges,
        ...(isFastify(kind) ? [[{ act: 'push', value: 'slow' }]] : []),
      ),
    })
    .map(({ overlaps, ...own }): Step => {
      const meanwhile = overlaps.map(([by, operation]) => {
        const operations = [operation.key === undefined ? operation : { ...operation, key: `user-${own.user}` }];
        return { ...own, by, operations } as Step;
      });
      return { ...own, by: 'slow request', meanwhile };
    });
  return fc.array(
    fc.oneof(
      { arbitrary: step('request', some(inRequest)), weight: 20 },
      { arbitrary: step('timer', some(anyCall)), weight: 6 },
      { arbitrary: step('socket', inSocket), weight: 8 },
      { arbitrary: slow, weight: 6 },
      { arbitrary: fc.constant<Step>({ by: 'kill' }), weight: hasKills ? 1 : 0 },
    ),
    { minLength: 4, maxLength: 10 },
  );
}
