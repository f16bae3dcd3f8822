import {
  type Lifetimes,
  type Repository,
  type SessionId,
  sessionLimitsDefault,
  type WorkingRecord,
} from '@limpet/core';
import { loadStores, type RepositoryEngine } from '@limpet/session';
import { InputTimeout } from '@limpet/system';
import type { CopyReport, SessionFilter } from './files/copy-logs.ts';
import { readLiveSessions, writeSessions } from './files/whole-logs.ts';

/** The sessions of a log that a repository has too, each with its version there; empty for one that a transfer has written. */
export type RepositoryCopies = Readonly<Record<string, string>>;

export interface TransferOptions extends Lifetimes {
  readonly repository: Repository;
  readonly keys: readonly Uint8Array[];
  /** How long the repository may take for each step, in milliseconds. */
  readonly waitMs: number;
}

const writesAtOnce = 200;

type InTime = <Result>(step: Promise<Result>) => Promise<Result>;

async function withRepository<Result>(
  { repository, keys, idleMs, deadlineMs, waitMs }: TransferOptions,
  work: (transfer: RepositoryEngine['transfer'], inTime: InTime) => Promise<Result>,
): Promise<Result> {
  const unused = (): never => {
    throw new Error('broken invariant: a transfer serves no request');
  };
  const inTime: InTime = (step) =>
    new Promise((resolve, reject) => {
      const timer = new InputTimeout(() => reject(new Error('it does not reply')), waitMs);
      void step.then(resolve, reject).finally(() => timer.clear());
    });
  const engine = await (await loadStores()).openRepository(repository.place, {
    writer: 'transfer',
    keys,
    generateId: unused,
    parse: unused,
    idleMs,
    deadlineMs,
    absoluteMs: 0,
    cache: { sessions: 1, bytes: sessionLimitsDefault.bytesMax },
    failureMode: 'fail',
    report: () => {},
  });
  try {
    await inTime(engine.transfer.reach(waitMs));
    return await work(engine.transfer, inTime);
  } finally {
    await engine.stop().catch(() => {});
  }
}

/** A repository goes by the time of day, also for how long it remembers requests and their keys. */
function moveToTimeOfDay(record: WorkingRecord, aheadMs: number): void {
  const move = (at: number): number => Math.floor(at - aheadMs);
  for (const time of ['createdAt', 'expiresAt', 'touchedAt'] as const) record[time] = move(record[time]);
  for (const [request, entry] of record.log) record.log.set(request, { ...entry, at: move(entry.at) });
  for (const [key, entry] of record.kept) record.kept.set(key, { ...entry, until: move(entry.until) });
}

/**
 * Makes the repository have the live sessions of the log in `folder`, and ends those of `copies` that the log no longer has. `willCopy` gets
 * all copies before the first is written. `aheadMs`: how far the log's clock was ahead. Repeating it is harmless.
 */
export function transferToRepository(
  options: TransferOptions,
  { folder, aheadMs, copies }: { readonly folder: string; readonly aheadMs: number; readonly copies: RepositoryCopies },
  willCopy: (copies: RepositoryCopies) => void,
): Promise<void> {
  return withRepository(options, async (transfer, inTime) => {
    const [all, ended] = [{ ...copies }, new Set(Object.keys(copies))];
    for (const { id } of readLiveSessions(folder)) all[id] ??= '';
    willCopy(all);
    let writes: Promise<void>[] = [];
    const write = async (id: SessionId, record: WorkingRecord | null): Promise<void> => {
      if (writes.push(transfer.write(id, record, copies[id])) < writesAtOnce) return;
      await inTime(Promise.all(writes));
      writes = [];
    };
    for (const record of readLiveSessions(folder)) {
      moveToTimeOfDay(record, aheadMs);
      ended.delete(record.id);
      await write(record.id, record);
    }
    for (const id of ended) await write(id as SessionId, null);
    await inTime(Promise.all(writes));
  });
}

/**
 * After `transferFromRepository`, keeps machines that start later from serving the sessions there, which no sign-out reaches any more.
 * Resolves with whether the app has further sessions in connect-redis' keys.
 */
export const departFromRepository = (options: TransferOptions, sessions: number): Promise<boolean> =>
  withRepository({ ...options, waitMs: options.waitMs + sessions }, (transfer, inTime) => inTime(transfer.depart()));

/** Copies the app's sessions into a log in `folder`. The repository stays as it is. `unreadable`: sessions whose id it does not have. */
export function transferFromRepository(
  options: TransferOptions,
  folder: string,
  filter: SessionFilter,
): Promise<CopyReport & { readonly copies: RepositoryCopies; readonly unreadable: number }> {
  return withRepository(options, async (transfer, inTime) => {
    const copies: Record<string, string> = {};
    let unreadable = 0;
    async function* sessions(): AsyncGenerator<WorkingRecord> {
      const found = transfer.read();
      for (let next = await inTime(found.next()); !next.done; next = await inTime(found.next())) {
        const [record, mark = ''] = next.value ?? [];
        if (record === undefined) unreadable += 1;
        else if (!(record.id in copies)) {
          copies[record.id] = mark;
          yield record;
        }
      }
    }
    return { ...(await writeSessions(folder, filter, sessions())), copies, unreadable };
  });
}
