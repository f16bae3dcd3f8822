import { expect, test, vi } from 'vitest';
import { SessionPlace } from './session-place.ts';

function lineUp(): Record<'first' | 'second' | 'third', SessionPlace<string>> {
  const first = new SessionPlace<string>(null);
  first.moveTo('n1');
  const second = new SessionPlace(first);
  return { first, second, third: new SessionPlace(second) };
}

test('a request follows the one before it until that one may have started', () => {
  const { first, second } = lineUp();
  expect(second.earlier?.target).toBe('n1');
  first.pass();
  expect(second.earlier).toBeNull();
});

test('a request that ends without having run does not let later ones overtake an earlier one', () => {
  const { first, second, third } = lineUp();
  second.withdraw();
  expect(third.earlier).toBe(first);
  third.withdraw();
  const fourth = new SessionPlace(third);
  expect(fourth.earlier).toBe(first);
  first.withdraw();
  expect(fourth.earlier).toBeNull();
});

test('a request that has started frees later ones from a long request before it, also after its own end', () => {
  const { second, third } = lineUp();
  second.pass();
  second.withdraw();
  expect(third.earlier).toBeNull();
});

test('a request that has withdrawn neither waits nor gets a target', () => {
  const { second } = lineUp();
  second.withdraw();
  second.moveTo('n2');
  expect([second.earlier, second.target]).toEqual([null, null]);
});

test('each request that waits for a place is woken once', () => {
  const { first } = lineUp();
  const wake = vi.fn();
  first.onNextChange(wake);
  first.onNextChange(wake);
  first.moveTo(null);
  first.pass();
  expect(wake).toHaveBeenCalledTimes(2);
});
