import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NodeId, nodeIdAt, type View } from '@limpet/core';
import { afterEach, expect, test, vi } from 'vitest';
import { ViewFeed } from '../control/control-client.ts';
import { AppPeers } from './peers.ts';

let sockets = '';
afterEach(() => rmSync(sockets, { recursive: true, force: true }));

const viewOf = (number: number, incarnations: readonly number[]): View => {
  const ring: NodeId[] = incarnations.map((_, at) => nodeIdAt(at + 1));
  const members = Object.fromEntries(ring.map((id, at) => [id, { id, incarnation: incarnations[at] ?? 0 }]));
  return { term: 1, number, ring, leaving: [], members, copies: 1, keyId: 1, hashVersion: 1 };
};

test('delivers all messages in order to the other nodes, and none to a former incarnation', async () => {
  sockets = mkdtempSync(join(tmpdir(), 'limpet-'));
  const begin = (at: number, incarnation: number, view: View) => {
    const views = new ViewFeed();
    views.apply([view], []);
    const peers = new AppPeers({ node: nodeIdAt(at), incarnation, sockets }, views);
    const heard: unknown[] = [];
    peers.receive('news', (message) => heard.push(message));
    return { peers, heard, views };
  };
  const view = viewOf(1, [1, 1, 1]);
  const all = [begin(1, 1, view), begin(2, 1, view), begin(3, 1, view)] as const;
  await vi.waitUntil(() => all.every(({ peers }) => peers.connected === 2));

  const [one, two, three] = all;
  const sent = Array.from({ length: 100 }, (_, at) => ({ at, bytes: Buffer.alloc(1_000, at) }));
  for (const message of sent) one.peers.send('news', message);
  one.peers.send('other', 'nobody listens');
  await vi.waitUntil(() => two.heard.length === 100 && three.heard.length === 100);
  expect(two.heard.map((message) => (message as { at: number }).at)).toEqual(sent.map(({ at }) => at));
  expect(one.heard).toEqual([]);

  const later = viewOf(2, [1, 1, 2]);
  for (const { views } of [one, two]) views.apply([later], []);
  const back = begin(3, 2, later);
  await vi.waitUntil(() => one.peers.connected === 2 && back.peers.connected === 2);
  one.peers.send('news', 'again');
  await vi.waitUntil(() => back.heard.length === 1);
  expect(three.heard).toHaveLength(100);
});

test('gives the default reply for a node without a listener, and for one that leaves the view before it replies', async () => {
  sockets = mkdtempSync(join(tmpdir(), 'limpet-'));
  const views = new ViewFeed();
  views.apply([viewOf(1, [1, 1])], []);
  const asking = new AppPeers({ node: nodeIdAt(1), incarnation: 1, sockets }, views);
  // It has no view, so it has no link to the asker.
  const asked = new AppPeers({ node: nodeIdAt(2), incarnation: 1, sockets }, new ViewFeed());
  asked.receive('time', (_, asker = '') => asked.reply(asker, 'time', 'noon'));
  asked.receive('year', () => {});
  const [topics, replies] = [['year', 'time', 'date'], [] as unknown[]];
  for (const topic of topics) asking.receive(topic, (reply) => replies.push(reply));
  await vi.waitUntil(() => asking.connected === 1);
  for (const topic of topics) asking.send(topic, 'what is it?', `no ${topic}`);
  await vi.waitUntil(() => replies.length === 2);
  views.apply([viewOf(2, [1])], []);
  await vi.waitUntil(() => replies.length === 3);
  expect(replies).toEqual(['noon', 'no date', 'no year']);
});
