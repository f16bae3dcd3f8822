import fs, { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NodeId, nodeIdAt, primaryOf } from '@limpet/core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Segments } from '../../../packages/session-log/src/files/segments.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type LogMembers, rank } from './members.ts';
import { begin, engineOf, increment, read, started } from './requests.ts';

const [n1, n2, n3] = [nodeIdAt(1), nodeIdAt(2), nodeIdAt(3)];

/** Two members with sessions, each of which has read the log of the other. The logs are deleted just before this resolves. */
async function withDeletedLogs() {
  const members = started([n1, n2], { segmentBytesMin: 4_000 });
  const ids = await Promise.all(
    Array.from({ length: 60 }, (_, at) => begin(members, nodeIdAt(1 + (at % 2)), { n: at })),
  );
  await waitUntil(() => [...members.living.values()].every(({ log }) => log.size === ids.length), {
    what: 'both have read all sessions',
  });
  rmSync(members.folder, { recursive: true });
  const expectAll = async (added = 0) =>
    expect(await Promise.all(ids.map((id) => read(members, id)))).toEqual(ids.map((_, at) => ({ n: at + added })));
  return { members, ids, expectAll };
}

function replaceAll(members: LogMembers, by: NodeId): void {
  for (const id of [...members.living.keys()]) members.kill(id);
  members.start(by);
  members.publish([by]);
}

describe('members whose logs are deleted', () => {
  test('lose no session when one of them is killed right after the deletion, nor when all are replaced later', async () => {
    const { members, ids, expectAll } = await withDeletedLogs();
    members.kill(n1);
    members.publish([n2]);
    members.start(n1);
    members.publish([n1, n2]);
    await expectAll();
    for (const id of ids) await increment(members, id);
    replaceAll(members, n3);
    await expectAll(1);
  });

  test('have restored the log of a dead member when they release the view without it', async () => {
    const { members, expectAll } = await withDeletedLogs();
    members.kill(n1);
    members.publish([n2]);
    replaceAll(members, n3);
    await expectAll();
  });

  test('make a new member wait for the log of one that dies during the join', async () => {
    const { members, ids } = await withDeletedLogs();
    members.kill(n1);
    const joiner = members.start(n3);
    members.publish([n1, n2, n3]);
    const view = members.publish([n2, n3], [], [joiner]);
    const moved = ids.filter((id) => primaryOf(rank, view, id) === n3);
    const found = Promise.all(moved.map((id) => read(members, id)));
    engineOf(members, n2).enter(view);
    expect(await found).toEqual(moved.map((id) => ({ n: ids.indexOf(id) })));
  });

  test('can empty a restored segment for the readers that have it open', () => {
    const folder = mkdtempSync(join(tmpdir(), 'limpet-segments-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const segments = new Segments(fs, folder);
    writeFileSync(segments.pathOf(1), 'records');
    const segment = segments.add(1, fs.openSync(segments.pathOf(1), 'r+'), 0);
    rmSync(folder, { recursive: true });
    segments.restore(segment, 'n1.1');
    expect(segments.isFreed(1)).toBe(false);
    segments.empty(1);
    expect(segments.isFreed(1)).toBe(true);
    segments.closeBelow(2);
  });

  test('restore their logs before a stop', async () => {
    const { members, expectAll } = await withDeletedLogs();
    for (const id of [n1, n2]) engineOf(members, id).flush();
    replaceAll(members, n3);
    await expectAll();
  });
});
