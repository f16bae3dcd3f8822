import { once } from 'node:events';
import { attributeBytes, LimpetError, type SessionId, shortHash } from '@limpet/core';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Harness } from '../request/request-harness.test-suite.ts';
import { encode, inspectValue } from './codec.ts';

const textOf = (bytes: number): string => {
  const fixed = attributeBytes('a', encode('a', 'x'.repeat(200))) - 200;
  return 'x'.repeat(bytes - fixed);
};
const limits = { warnBytes: 1_000, bytesMax: 2_000 };

function refusal(action: () => unknown): LimpetError {
  try {
    action();
  } catch (error) {
    if (error instanceof LimpetError) return error;
    throw error;
  }
  throw new Error('it was not refused');
}

describe('the size limit', () => {
  test('saves an assignment at the limit, and refuses one byte more at once', () => {
    const harness = new Harness(limits);
    const id = harness.make({ a: textOf(2_000) });
    const running = harness.begin(id);
    const error = refusal(() => Object.assign(running.session, { a: textOf(2_001) }));
    expect(error).toMatchObject({ code: 'LIMPET_SESSION_TOO_LARGE', detail: { name: 'a', bytes: 2_001, max: 2_000 } });
    expect(running.session['a']).toBe(textOf(2_000));
    expect(running.finish()).toBe('safe');
    expect(harness.committed(id)).toEqual({ a: textOf(2_000) });
  });

  test('saves nothing of a request whose values grow too large in place or together', () => {
    const harness = new Harness(limits);
    const id = harness.make({ list: [textOf(900)], n: 1 });
    const running = harness.begin(id);
    (running.session['list'] as string[]).push(textOf(700));
    running.session['b'] = textOf(600);
    running.session['n'] = 2;
    expect(running.finish()).toBe('too-large');
    expect(harness.committed(id)).toEqual({ list: [textOf(900)], n: 1 });
  });

  test('saves several attributes that fill the limit, and refuses one byte more', () => {
    const harness = new Harness(limits);
    const id = harness.make({ a: textOf(1_000), b: textOf(700) });
    const fill = (bytes: number) => {
      const running = harness.begin(id);
      running.session['c'] = textOf(bytes);
      return running.finish();
    };
    expect(fill(301)).toBe('too-large');
    expect(harness.committed(id)).not.toHaveProperty('c');
    expect(fill(300)).toBe('safe');
    expect(harness.committed(id)).toHaveProperty('c', textOf(300));
  });

  test('rejects save() of too much, and refuses the response unless the app makes room', async () => {
    const harness = new Harness(limits);
    const id = harness.make({ list: ['x'] });
    const grow = async (repair: (session: Record<string, unknown>) => void) => {
      const running = harness.begin(id);
      (running.session['list'] as string[]).push(textOf(3_000));
      await expect(running.session.save()).rejects.toMatchObject({
        code: 'LIMPET_SESSION_TOO_LARGE',
        detail: { name: 'list', max: 2_000 },
      });
      repair(running.session);
      return running.finish();
    };
    expect(await grow(() => {})).toBe('too-large');
    expect(harness.committed(id)).toEqual({ list: ['x'] });
    expect(await grow((session) => (session['list'] as string[]).splice(1, 1, 'y'))).toBe('safe');
    expect(harness.committed(id)).toEqual({ list: ['x', 'y'] });
  });

  test('refuses both requests when another has seen the excess', () => {
    const harness = new Harness(limits);
    const id = harness.make({ list: ['x'] });
    const [first, second] = [harness.begin(id), harness.begin(id)];
    (first.session['list'] as string[]).push('y');
    (second.session['list'] as string[]).push(textOf(3_000));
    expect([second.finish(), first.finish()]).toEqual(['too-large', 'too-large']);
    expect(harness.committed(id)).toEqual({ list: ['x'] });
  });

  test('lets a session above a lowered limit shrink, but not grow', () => {
    const harness = new Harness({ warnBytes: 1e6, bytesMax: 1e6 });
    const id = harness.make({ a: textOf(1_500), b: textOf(1_500) });
    Object.assign(harness, { sizeLimits: limits });
    const heavier = harness.begin(id);
    heavier.session['b'] = textOf(1_501);
    expect(heavier.finish()).toBe('too-large');
    const lighter = harness.begin(id);
    lighter.session['a'] = textOf(1_000);
    expect(lighter.finish()).toBe('safe');
    expect(harness.committed(id)).toEqual({ a: textOf(1_000), b: textOf(1_500) });
  });

  test('fails a stream that makes its session too large at its end', () => {
    const harness = new Harness(limits);
    const id = harness.make({ list: ['x'] });
    const running = harness.begin(id);
    running.head();
    running.owner.commit(null);
    (running.session['list'] as string[]).push(textOf(3_000));
    running.owner.commitLast();
    expect(running.owner.commit(null)).toEqual({ kind: 'too-large' });
    running.owner.end();
    expect(harness.committed(id)).toEqual({ list: ['x'] });
  });

  test('warns once above the soft limit, and names the heaviest attribute', async () => {
    const harness = new Harness(limits);
    const id: SessionId = harness.make({ a: textOf(700), b: textOf(300) });
    const warnings: string[] = [];
    const note = ({ message }: Error): void => {
      if (message.includes(shortHash(id))) warnings.push(message);
    };
    process.on('warning', note);
    await new Promise(setImmediate);
    expect(warnings).toEqual([]);
    const warned = once(process, 'warning');
    for (const bytes of [301, 302]) {
      const running = harness.begin(id);
      running.session['b'] = textOf(bytes);
      running.finish();
    }
    await warned;
    await new Promise(setImmediate);
    process.off('warning', note);
    expect(warnings).toHaveLength(1);
    expect(warnings[0]).toMatch(
      `session ${shortHash(id)} has 1,001 bytes, more than 1,000: its heaviest attribute is "a" with 700`,
    );
  });

  test('never estimates a value below its encoded size', async () => {
    const values = fc.anything({
      withDate: true,
      withMap: true,
      withSet: true,
      withTypedArray: true,
      withBigInt: true,
      withSparseArray: true,
    });
    await fc.assert(
      fc.property(values, (value) => {
        const bytesMax = inspectValue('v', value);
        return typeof bytesMax !== 'number' || encode('v', value).byteLength <= bytesMax;
      }),
      { numRuns: 500 },
    );
  });
});
