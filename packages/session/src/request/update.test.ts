import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { codeOf as code, Harness } from './request-harness.test-suite.ts';

describe('update() and rollback()', () => {
  const values = () => ({ n: 1, cart: { items: [1, 2], by: new Map([['a', { at: new Date(5) }]]) }, gone: 'g' });
  interface Shape {
    n: number;
    cart: { items: unknown[]; by: Map<string, { at: Date }> };
    gone?: string;
    fresh?: number;
  }

  test('apply all changes on return, and keep the objects that others hold', () => {
    const harness = new Harness();
    const id = harness.make(values());
    const [a, b] = [harness.begin(id), harness.begin(id)];
    const cart = a.session['cart'] as Shape['cart'];
    const first = cart.by.get('a');
    const given = b.session.update((session) => {
      const draft = session as Shape;
      draft.n += 1;
      draft.fresh = 7;
      delete draft.gone;
      draft.cart.items.push(3);
      draft.cart.by.get('a')?.at.setTime(9);
      draft.cart.by.set('b', { at: new Date(1) });
      return Object.keys(draft);
    });
    expect(given).toEqual(['n', 'cart', 'fresh']);
    expect(b.session['cart']).toBe(cart);
    expect(cart.by.get('a')).toBe(first);
    cart.items.push('by the other');
    const by = new Map([
      ['a', { at: new Date(9) }],
      ['b', { at: new Date(1) }],
    ]);
    b.finish();
    expect(harness.committed(id)).toEqual({ n: 2, fresh: 7, cart: { items: [1, 2, 3, 'by the other'], by } });
  });

  test('apply nothing after a throw, not even changes in place', () => {
    const harness = new Harness();
    const id = harness.make(values());
    const running = harness.begin(id);
    running.session['n'] = 5;
    const change = (): unknown =>
      running.session.update((session) => {
        const draft = session as Shape;
        draft.n = 9;
        draft.cart.items.length = 0;
        delete draft.gone;
        throw new RangeError('on purpose');
      });
    expect(change).toThrow(RangeError);
    running.finish();
    expect(harness.committed(id)).toEqual({ ...values(), n: 5 });
  });

  test('apply nothing when one value is uncopyable or has a refused name', () => {
    const harness = new Harness();
    const id = harness.make(values());
    const running = harness.begin(id);
    const update = (change: (draft: Record<string, unknown>) => void) =>
      code(() => running.session.update((session) => change(session as Record<string, unknown>)));
    const push = (draft: Record<string, unknown>) => (draft as unknown as Shape).cart.items.push(() => 1);
    expect(update((draft) => push(Object.assign(draft, { n: 9 })))).toBe('LIMPET_NOT_COPYABLE');
    expect(update((draft) => Object.assign(draft, { n: 9, save: 1 }))).toBe('LIMPET_RESERVED_NAME');
    expect(update((draft) => expect(draft['save']).toBeUndefined())).toBe('no error');
    running.finish();
    expect(harness.committed(id)).toEqual(values());
  });

  test('refuse an asynchronous function, and drop its later changes', async () => {
    const harness = new Harness();
    const id = harness.make(values());
    const running = harness.begin(id);
    let later: Promise<unknown> = Promise.resolve();
    const change = async (draft: object): Promise<void> => {
      Object.assign(draft, { n: 9 });
      await null;
      Object.assign(draft, { n: 10 });
    };
    expect(
      code(() =>
        running.session.update((draft) => {
          later = change(draft);
          return later;
        }),
      ),
    ).toBe('LIMPET_UPDATE_ASYNC');
    await expect(later).rejects.toMatchObject({ code: 'LIMPET_UPDATE_ASYNC' });
    running.finish();
    expect(harness.committed(id)).toEqual(values());
  });

  test('refuse a destroyed session', async () => {
    const harness = new Harness();
    const id = harness.make(values());
    const [running, logout] = [harness.begin(id), harness.begin(id)];
    await logout.session.destroy();
    expect(code(() => running.session.update((draft) => Object.assign(draft, { n: 2 })))).toBe('LIMPET_SESSION_GONE');
  });

  test('preserve a frozen object, a key named __proto__ and a cycle', () => {
    const harness = new Harness();
    const id = harness.make({ n: 0 });
    const running = harness.begin(id);
    running.session['frozen'] = Object.freeze({ list: [1] });
    const knot: Record<string, unknown> = {};
    knot['self'] = knot;
    running.session['knot'] = knot;
    running.session['parsed'] = {};
    running.session.update((session) => {
      const draft = session as unknown as {
        frozen: { list: unknown; more?: number };
        parsed: object;
        knot: typeof knot;
      };
      draft.frozen.more = 2;
      draft.knot['n'] = draft.knot;
      Object.assign(draft, { parsed: JSON.parse('{"__proto__":{"polluted":1}}') });
    });
    expect(running.session['frozen']).toEqual({ list: [1], more: 2 });
    expect(knot['n']).toBe(knot);
    expect(({} as Record<string, unknown>)['polluted']).toBeUndefined();
    expect(Object.getPrototypeOf(running.session['parsed'])).toBe(Object.prototype);
    running.finish();
  });

  test('undo what no other request has used, and name what is left', () => {
    const harness = new Harness();
    const id = harness.make({ mine: 1, list: [1], shared: 1, published: 1, read: [1] });
    const [a, b] = [harness.begin(id), harness.begin(id)];
    Object.assign(a.session, { mine: 2, shared: 2, published: 2, fresh: 1 });
    (a.session['list'] as number[]).push(2);
    expect(a.session['read']).toEqual(b.session['read']);
    expect(b.session['published']).toBe(2);
    b.finish();
    const c = harness.begin(id);
    expect(c.session['shared']).toBe(2);
    expect([...a.session.rollback()].sort()).toEqual(['published', 'shared']);
    expect({ ...a.session }).toEqual({ mine: 1, list: [1], shared: 2, published: 2, read: [1] });
    expect([a.finish(), c.finish()]).toEqual(['safe', 'safe']);
    expect(harness.committed(id)).toEqual({ mine: 1, list: [1], shared: 2, published: 2, read: [1] });
  });

  test('create no session when a new one is rolled back', () => {
    const harness = new Harness();
    const running = harness.begin(null);
    running.session['a'] = 1;
    expect(running.session.rollback()).toEqual([]);
    running.finish();
    expect(harness.counts.sessions).toBe(0);
  });
});

test('update() shows a deleted attribute as undefined, and applies a change inside an ArrayBuffer', () => {
  const harness = new Harness();
  const id = harness.make({ gone: 1, flags: new ArrayBuffer(2) });
  const running = harness.begin(id);
  running.session.update((session) => {
    const draft = session as { gone?: number; flags: ArrayBuffer };
    delete draft.gone;
    expect(draft.gone).toBeUndefined();
    new Uint8Array(draft.flags).set([1, 2]);
  });
  running.finish();
  expect([...new Uint8Array(harness.committed(id)?.['flags'] as ArrayBuffer)]).toEqual([1, 2]);
});

test('drops the changes that a request makes after its response, and warns', () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const harness = new Harness();
  const id = harness.make({ n: 1, user: 'ada' });
  const [late, other] = [harness.begin(id), harness.begin(id)];
  late.finish();
  late.session['n'] = 2;
  delete late.session['user'];
  expect([other.session['n'], other.session['user']]).toEqual([1, 'ada']);
  other.finish();
  expect(harness.committed(id)).toEqual({ n: 1, user: 'ada' });
  expect(JSON.stringify(warn.mock.calls)).toContain('LIMPET_LATE_CHANGE');
});
