import { expect, test } from 'vitest';
import { SignalRules } from './run-cluster.ts';

test('drains when npm delivers one Ctrl-C twice within a millisecond', () => {
  const rules = new SignalRules(true);
  expect(rules.step('SIGINT', 5000)).toEqual({ kind: 'drain', signal: 'SIGINT' });
  expect(rules.step('SIGINT', 5000.4).kind).toBe('ignore');
  expect(rules.step('SIGTERM', 5001).kind).toBe('ignore');
  expect(rules.step('SIGINT', 5999).kind).toBe('ignore');
  expect(rules.step('SIGINT', 6000)).toEqual({ kind: 'end' });
});

test('drains on SIGTERM, and ends at once on a Ctrl-C a second later', () => {
  const rules = new SignalRules(false);
  expect(rules.step('SIGTERM', 0).kind).toBe('drain');
  expect(rules.step('SIGTERM', 9000).kind).toBe('ignore');
  expect(rules.step('SIGINT', 9001).kind).toBe('end');
});

test('treats SIGHUP as a hang-up with a terminal, and as a reload without one', () => {
  expect(new SignalRules(true).step('SIGHUP', 0).kind).toBe('drain');
  expect(new SignalRules(false).step('SIGHUP', 0).kind).toBe('reload');
});

test('reopens the logs at SIGUSR1 and SIGUSR2, and drains at a later SIGQUIT', () => {
  const rules = new SignalRules(false);
  const kinds = (['SIGUSR1', 'SIGUSR2', 'SIGQUIT'] as const).map((signal) => rules.step(signal, 0).kind);
  expect(kinds).toEqual(['reopen', 'reopen', 'drain']);
});
