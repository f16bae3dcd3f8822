import { nodeIdAt } from '@limpet/core';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { statsMs } from '../limits/limits.ts';
import { awaitedAfterMs, awaitedAgainMs, RequestWatch, servingMs } from './request-watch.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function watchNodes() {
  const loadOf = (at: number) => ({
    member: { id: nodeIdAt(at), incarnation: 1 },
    inFlight: 0,
    tunnels: 0,
    responses: { requests: 0, errors: 0 },
  });
  const loads = { n1: loadOf(1), n2: loadOf(2) };
  const [awaited, beats] = [[] as string[], [] as boolean[]];
  const watch: RequestWatch = new RequestWatch({
    nodes: () => Object.values(loads),
    onAwaited: (nodes) => awaited.push(nodes.join()),
    onBeat: () => beats.push(watch.isServing),
  });
  /** Returns the function that responds. */
  const send = (node: keyof typeof loads) => {
    loads[node].inFlight += 1;
    watch.begin();
    return (): void => {
      loads[node].inFlight -= 1;
      loads[node].responses.requests += 1;
    };
  };
  /** The reports of awaited nodes in this time. */
  const pass = (ms: number): readonly string[] => {
    vi.advanceTimersByTime(ms);
    return awaited.splice(0);
  };
  return { send, pass, beats };
}

test('reports no node for a quick request, and keeps no timer after it has stopped serving', () => {
  const { send, pass, beats } = watchNodes();
  send('n1')();
  expect(pass(servingMs + statsMs)).toEqual([]);
  expect(beats).toEqual([...new Array(1 + servingMs / statsMs).fill(true), false]);
  expect(vi.getTimerCount()).toBe(0);
});

test('reports a node soon after a request has begun to wait for it, and again until it responds', () => {
  const { send, pass } = watchNodes();
  const respond = send('n2');
  expect([pass(awaitedAfterMs - 1), pass(1), pass(2 * awaitedAgainMs)]).toEqual([[], ['n2'], ['n2', 'n2']]);
  respond();
  expect(pass(servingMs)).toEqual([]);
});

test('reports a new request as soon while a long poll is open', () => {
  const { send, pass } = watchNodes();
  send('n1');
  pass(awaitedAfterMs);
  send('n2');
  expect(pass(awaitedAfterMs)).toEqual(['n1,n2']);
});

test('reports a node that has responded to other requests only once it falls silent', () => {
  const { send, pass } = watchNodes();
  send('n1');
  send('n1')();
  expect([pass(awaitedAfterMs), pass(awaitedAfterMs)]).toEqual([[], ['n1']]);
});

test('goes on beating while a request is open', () => {
  const { send, pass, beats } = watchNodes();
  send('n1');
  pass(10 * servingMs);
  expect(beats).toEqual(new Array(1 + (10 * servingMs) / statsMs).fill(true));
});
