// `work` is a BullMQ worker, which notes in Redis what it does. `fill` adds tasks until /run/filled exists, and prints what was done.
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';

const release = 'one';
const connection = new Redis('/srv/redis.sock', { maxRetriesPerRequest: null });

if (process.argv[2] === 'work') {
  await connection.rpush('lives', `begin ${release} ${process.env.USER}`);
  const perform = async ({ id }) => {
    await connection.rpush('begun', id);
    await sleep(500);
    await connection.rpush('done', id);
  };
  const worker = new Worker('mail', perform, { connection, concurrency: 20 });
  // A second signal would end it in the middle of its tasks.
  process.once('SIGTERM', async () => {
    await worker.close();
    await connection.rpush('lives', `end ${release}`);
    process.exit();
  });
} else {
  const queue = new Queue('mail', { connection });
  const added = [];
  for (; !existsSync('/run/filled'); await sleep(100)) added.push((await queue.add('mail', {})).id);
  while ((await queue.getCompletedCount()) < added.length) await sleep(100);
  const [begun, done] = await Promise.all(['begun', 'done'].map((key) => connection.lrange(key, 0, -1)));
  process.stdout.write(JSON.stringify({ added, begun, done }), () => process.exit());
}
