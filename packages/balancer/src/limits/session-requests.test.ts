import type { SessionId } from '@limpet/core';
import { expect, test } from 'vitest';
import { SessionRequests } from './concurrency.ts';

const idAt = (index: number): SessionId => `${index}`.padStart(40, 'A') as SessionId;

test('limits the requests of a session, and counts a double release once', () => {
  const sessions = new SessionRequests();
  const leave = sessions.enter(idAt(1), 2);
  expect(sessions.enter(idAt(1), 2)).not.toBeNull();
  expect(sessions.enter(idAt(1), 2)).toBeNull();
  leave?.leave();
  leave?.leave();
  expect([...sessions.running]).toEqual([[idAt(1), 1]]);
  expect(sessions.enter(idAt(1), 2)).not.toBeNull();
  expect(sessions.enter(idAt(1), 2)).toBeNull();
});

test('admits the waiting requests of a session in order, unless their time is over', async () => {
  const sessions = new SessionRequests();
  const leave = sessions.enter(idAt(1), 1);
  const came: string[] = [];
  const waits = ['second', 'third'].map(async (name) => {
    const done = await sessions.wait(idAt(1), 1, 60_000);
    came.push(name);
    done?.leave();
  });
  expect(await sessions.wait(idAt(1), 1, 5)).toBeNull();
  expect(came).toEqual([]);
  leave?.leave();
  // A new request must not overtake waiting ones.
  expect(sessions.enter(idAt(1), 1)).toBeNull();
  await Promise.all(waits);
  expect([came, [...sessions.running]]).toEqual([['second', 'third'], []]);
});

test('stops counting event streams after two intervals, up to eight times the limit', async () => {
  const sessions = new SessionRequests();
  const streams = Array.from({ length: 2 }, () => sessions.enter(idAt(1), 2));
  const page = sessions.wait(idAt(1), 2, 60_000);
  sessions.beginInterval();
  expect(sessions.enter(idAt(1), 2)).toBeNull();
  sessions.beginInterval();
  expect(await page).not.toBeNull();
  for (const leave of streams) leave?.leave();
  expect([...sessions.running]).toEqual([[idAt(1), 1]]);
  for (let at = 0; at < 20; at += 1) {
    sessions.enter(idAt(1), 2);
    sessions.beginInterval();
    sessions.beginInterval();
  }
  expect([...sessions.running]).toEqual([[idAt(1), 16]]);
});

test('keeps counting the sessions that have requests while thousands come and go', () => {
  const sessions = new SessionRequests();
  const stays = sessions.enter(idAt(0), 9);
  for (let round = 0; round < 3; round++)
    for (let index = 1; index <= 2_000; index++) sessions.enter(idAt(index), 1)?.leave();
  expect([...sessions.running]).toEqual([[idAt(0), 1]]);
  stays?.leave();
  expect([...sessions.running]).toEqual([]);
  expect(sessions.enter(idAt(7), 1)).not.toBeNull();
});
