import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { findPackageJSON } from 'node:module';
import { join } from 'node:path';
import { packageFiles } from '@limpet/cli-base/package-files';
import { attempt } from '@limpet/core';
import { randomEndpoint } from '../endpoint.ts';
import {
  type AuxiliaryServer,
  keptOpen,
  missingProgram,
  nginxArguments,
  nginxFile,
  redisSocket,
  startRedis,
  startServer,
  stopProcess,
} from './server.ts';
import type { BenchmarkSetup, RunningSetup } from './setup.ts';
import { type BaselineNodePlan, planVariable } from './setup.ts';
import { childrenOf } from './usage.ts';

export interface BaselinePlan {
  readonly nodes: number;
  /** Where express-session, connect-redis and redis are looked for. */
  readonly folder: string;
  /** The user's app, or null. It uses Limpet's sessions, so the baselines cannot run it. */
  readonly app: string | null;
}

/** The common alternatives to Limpet: nginx with express-session. */
export function baselineSetups(plan: BaselinePlan): readonly BenchmarkSetup[] {
  const own = plan.app === null ? null : `${plan.app} uses Limpet's sessions; compare without a file shows this row`;
  const nginx = missingProgram('nginx', '-v');
  return [
    {
      name: 'nginx + MemoryStore',
      means:
        'nginx, sticky by the id, and express-session with its MemoryStore: each session in the memory of one node',
      hasSessions: true,
      missing: own ?? nginx ?? missingLibrary(plan.folder, ['express-session']),
      start: () => startUsual(plan, null),
    },
    {
      name: 'nginx + connect-redis',
      means:
        'nginx, and express-session with connect-redis: each session in a Redis on the same machine, asked through a Unix socket',
      hasSessions: true,
      missing:
        own ??
        nginx ??
        missingProgram('redis-server') ??
        missingLibrary(plan.folder, ['express-session', 'connect-redis', 'redis']),
      start: async () => startUsual(plan, await startRedis()),
    },
  ];
}

/** Module resolution needs a file path in the folder. */
const librariesOf = (folder: string): string => join(folder, 'app.js');

function missingLibrary(folder: string, names: readonly string[]): string | null {
  const missing = names.filter((name) => attempt(() => findPackageJSON(name, librariesOf(folder)) === undefined, true));
  return missing.length === 0 ? null : `not in this project: npm install ${missing.join(' ')}`;
}

async function startUsual(
  { nodes: count, folder }: BaselinePlan,
  redis: AuxiliaryServer | null,
): Promise<RunningSetup> {
  const endpoint = randomEndpoint();
  const names = Array.from({ length: count }, (_, at) => `n${at + 1}`);
  const nodes: ChildProcess[] = [];
  const startNode = async (at: number): Promise<void> => {
    const socket = join(nginx.folder, `${names[at]}.sock`);
    rmSync(socket, { force: true });
    const url = redis === null ? null : `unix://${redisSocket(redis)}`;
    const plan: BaselineNodePlan = {
      socket,
      endpoint,
      name: names[at] ?? '',
      redis: url,
      libraries: librariesOf(folder),
    };
    const child = fork(packageFiles.baselineNode, {
      env: { ...process.env, [planVariable]: JSON.stringify(plan) },
      detached: true,
    });
    nodes[at] = child;
    await Promise.race([once(child, 'message'), once(child, 'exit')]);
  };
  const nginx = await startServer('nginx', (port, own) => {
    writeFileSync(join(own, 'nginx.conf'), nginxFile({ port, upstreams: upstreamsOf(names), target: '$holder' }));
    return nginxArguments('nginx.conf');
  });
  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => stopProcess(node, 'SIGKILL')));
    await nginx.stop();
    await redis?.stop();
  };
  try {
    await Promise.all(names.map((_, at) => startNode(at)));
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    url: `http://127.0.0.1:${nginx.port}`,
    endpoint,
    async processes() {
      return [
        ...[nginx.pid, ...childrenOf(nginx.pid)].map((pid) => ({ role: 'balancer', pid }) as const),
        ...nodes.map(({ pid = 0 }) => ({ role: 'nodes', pid }) as const),
        ...(redis === null ? [] : [{ role: 'store', pid: redis.pid } as const]),
      ];
    },
    async killNode(number) {
      const at = number % nodes.length;
      const node = nodes[at];
      if (node !== undefined) await stopProcess(node, 'SIGKILL');
      await startNode(at);
    },
    stop,
  };
}

/** nginx routes a session to the node that its id names. It picks another if that node is down or the request has no session. */
function upstreamsOf(names: readonly string[]): string {
  // By default nginx shuns a failed server for 10 s. Kills follow each other faster, so it would soon refuse requests although all nodes run.
  const server = (name: string): string => `server unix:${name}.sock max_fails=0`;
  const kept = `keepalive ${keptOpen}; keepalive_requests 1000000000;`;
  const own = names.map((name) => {
    const others = names.filter((other) => other !== name).map((other) => `${server(other)} backup;`);
    return `upstream ${name} { ${server(name)}; ${others.join(' ')} ${kept} }`;
  });
  const places = names.map((name) => `"~^s(%3A|:)${name}-" ${name};`);
  return [
    ...own,
    `upstream anyone { ${names.map((name) => `${server(name)};`).join(' ')} ${kept} }`,
    `map $cookie_jsessionid $holder { default anyone; ${places.join(' ')} }`,
  ].join('\n  ');
}
