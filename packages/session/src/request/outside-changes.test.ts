import type { SessionId } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import type { SessionHandle } from '../engine/engine.ts';
import { nextRequest } from '../engine/engine-compliance.test-suite.ts';
import { inputOf } from '../repository/repository-harness.test-suite.ts';
import { Harness } from './request-harness.test-suite.ts';

/** Replaces stored attributes past the running requests, as a reload from Redis does. */
function replaceStored({ engine }: Harness, id: SessionId, values: Readonly<Record<string, unknown>>): void {
  const request = nextRequest();
  const handle = engine.open(id, request) as SessionHandle;
  expect(engine.commit(handle, request, inputOf(values))).toEqual({ kind: 'safe' });
  engine.close(id, request);
}

function beginWithCart() {
  const harness = new Harness();
  const id = harness.make({ cart: ['tea'] });
  const running = harness.begin(id);
  return { harness, id, running, cart: running.session['cart'] as string[] };
}

describe('a request whose attribute is replaced in the store', () => {
  test('keeps its object if the value is the same, so that a later change to it is saved', () => {
    const { harness, id, running, cart } = beginWithCart();
    replaceStored(harness, id, { cart: ['tea'] });
    expect(running.session['cart']).toBe(cart);
    cart.push('milk');
    running.finish();
    expect(harness.committed(id)).toEqual({ cart: ['tea', 'milk'] });
  });

  test('sees the new value if it has only read the old one, and does not write that back', () => {
    const { harness, id, running } = beginWithCart();
    replaceStored(harness, id, { cart: ['coffee'] });
    expect(running.session['cart']).toEqual(['coffee']);
    running.finish();
    expect(harness.committed(id)).toEqual({ cart: ['coffee'] });
  });

  test('keeps a change that it has made in place and not committed yet', () => {
    const { harness, id, running, cart } = beginWithCart();
    cart.push('milk');
    replaceStored(harness, id, { cart: ['coffee'] });
    expect(running.session['cart']).toBe(cart);
    running.finish();
    expect(harness.committed(id)).toEqual({ cart: ['tea', 'milk'] });
  });
});
