// Starts HAProxy as the front of several sites, with the configuration that `limpet service install` writes.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startServer } from '../../../packages/drill/dist/compare/server.js';
import { formatFrontConfig, frontSocket } from '../../../packages/service/dist/front/front-files.js';

/** `url`: of a cluster with `--behind-front`. The front gets a port on loopback in place of 443, and a Unix socket in place of 80. */
export async function startFront(url, domain) {
  const port = Number(new URL(url).port);
  const site = { name: 'site', domains: [domain], ports: { https: port, http: port }, connections: 10_000 };
  const front = await startServer('haproxy', (ownPort, folder) => {
    const config = formatFrontConfig([site], { hasIpv6: false, files: Number.POSITIVE_INFINITY }, 'bench')
      .replace(frontSocket, join(folder, 'control'))
      .replace('0.0.0.0:443', `127.0.0.1:${ownPort}`)
      .replace(/0\.0\.0\.0:80 .*/, join(folder, 'http'));
    writeFileSync(join(folder, 'front.cfg'), config);
    return ['-f', 'front.cfg'];
  });
  return { ...front, url: `https://127.0.0.1:${front.port}` };
}
