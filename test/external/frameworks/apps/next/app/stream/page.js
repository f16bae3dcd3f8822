import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connection } from 'next/server';
import { Suspense } from 'react';

async function SecondPart() {
  while (!existsSync(process.env.GATE)) await sleep(20);
  return <p>the second part</p>;
}

export default async function Stream() {
  await connection();
  return (
    <Suspense fallback={<p>the first part</p>}>
      <SecondPart />
    </Suspense>
  );
}
