import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { TestUpstream } from '../../../packages/balancer/testing/test-upstream.ts';
import { temporaryFolder } from '../../support/cluster.ts';

/** A folder whose configuration has the pool `shop` at /shop, with the upstreams `a` and `b`. `b` runs the version `next`. Both send 404. */
export async function folderWithPool(): Promise<string> {
  const start = async (name: string): Promise<string> => {
    const upstream = await new TestUpstream(name, (req, res) =>
      res.writeHead(req.url === '/shop' ? 404 : 200).end(),
    ).listen();
    onTestFinished(() => upstream.die());
    return upstream.plan.url;
  };
  const upstream = { a: await start('a'), b: `${await start('b')};version=next` };
  const folder = temporaryFolder();
  writeFileSync(
    join(folder, 'limpet.config.json'),
    JSON.stringify({ pools: { shop: { upstream, paths: ['/shop'] } } }),
  );
  return folder;
}
