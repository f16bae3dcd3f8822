import { formatBalancerLogLine, parseBalancerLogLine } from '@limpet/cli-base/terminal/log-entries';
import type { ClusterEvent } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import type { ClusterLog } from './cluster-log.ts';
import { filterByLevel } from './cluster-log.ts';

const events: readonly ClusterEvent[] = [
  { kind: 'stopping' },
  { kind: 'warning', message: 'w' },
  { kind: 'node-failed', node: 'n1', reason: 'r' },
  { kind: 'output', node: 'n1', line: 'of the app' },
];

function record(): { readonly log: ClusterLog; readonly said: string[] } {
  const said: string[] = [];
  const log: ClusterLog = {
    event: ({ kind }) => void said.push(kind),
    info: (message) => void said.push(message),
    fail: ({ code }) => void said.push(code),
    flush: () => Promise.resolve(),
  };
  return { log, said };
}

test.each([
  ['info', ['stopping', 'warning', 'node-failed', 'output', 'a note']],
  ['warn', ['warning', 'node-failed', 'output']],
  ['error', ['node-failed', 'output']],
] as const)('logs the level %s and above, and every line of the app', (level, expected) => {
  const { log, said } = record();
  const restrained = filterByLevel(log, level);
  for (const event of events) restrained.event(event);
  restrained.info('a note');
  expect(said).toEqual(expected);
});

test('changes the log level on a reload', () => {
  const { log, said } = record();
  const restrained = filterByLevel(log, 'error');
  const change = { option: 'logLevel', running: 'error', given: 'info', takes: 'now' } as const;
  restrained.event({ kind: 'reloaded', differences: [change] });
  restrained.event({ kind: 'stopping' });
  expect(said).toEqual(['reloaded', 'stopping']);
});

test("formats a balancer's JSON lines as text, and leaves its other output and the app's JSON alone", () => {
  const line =
    '{"level":"warn","time":"2026-12-17T20:00:00.000Z","request":"ab","node":"n2","err":{"message":"gone"},"msg":"refused"}';
  const own = parseBalancerLogLine('b1', line);
  expect(own?.level).toBe('warn');
  expect(own && formatBalancerLogLine(own)).toBe('refused (request ab, node n2, err gone)');
  expect(parseBalancerLogLine('b1', '{ half')).toBeNull();
  expect(parseBalancerLogLine('n1', line)).toBeNull();
});

test('says in words how many similar lines a balancer has left out', () => {
  const lineWith = (untold: number) => formatBalancerLogLine({ level: 'warn', text: 'refused', fields: { untold } });
  expect([lineWith(0), lineWith(3)]).toEqual(['refused', 'refused (3 similar lines left out)']);
});
