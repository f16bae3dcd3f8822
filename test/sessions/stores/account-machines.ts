import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { repositoryRoot } from '../../repository/tree.ts';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { forTest } from './servers.ts';

/* Machines of one site that run apps/account-app.cjs: as `kept.cjs` with connect-redis, and as `dropped.cjs` without it. */

type Variables = Readonly<Record<string, string>>;

export interface AccountMachine {
  readonly url: string;
  stop(): Promise<unknown>;
}

export function makeMachineFolder(): string {
  const folder = temporaryFolder();
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  for (const name of ['kept.cjs', 'dropped.cjs'])
    copyFileSync(new URL('apps/account-app.cjs', import.meta.url), join(folder, name));
  writeFileSync(join(folder, 'keys'), 'Zq81mmvH0aPx7Lw2RbT5cYeJ4nD6sUf9GkV3hXoC1iA=', { mode: 0o600 });
  return folder;
}

export async function startWithoutLimpet(env: Variables): Promise<AccountMachine> {
  const port = await reservePort();
  const options = { cwd: makeMachineFolder(), env: { ...env, PORT: String(port) }, stdio: 'ignore' } as const;
  const child = spawn(process.execPath, ['kept.cjs'], options);
  const exited = once(child, 'exit');
  const stop = (): Promise<unknown> => Promise.all([child.kill('SIGKILL'), exited]);
  const machine = await forTest(Promise.resolve({ url: `http://127.0.0.1:${port}`, stop }));
  await waitUntil(() => fetchOnce(`${machine.url}/me`), { what: 'the app to listen' });
  return machine;
}

export const startWithLimpet = (
  flags: readonly string[],
  { folder = makeMachineFolder(), app = 'dropped.cjs', env = {} as Variables, nodes = 1 } = {},
): Promise<SpawnedCluster> => startCluster({ folder, app, env, nodes, flags: ['--secret-file', 'keys', ...flags] });

/** A browser that keeps the cookie of its sign-in, as a thief would after a sign-out. */
export class AccountDevice {
  #cookie = '';

  static async signedIn(machine: AccountMachine, user: string): Promise<AccountDevice> {
    const device = new AccountDevice();
    await device.ask(machine, `in?user=${user}`);
    return device;
  }

  async ask({ url }: AccountMachine, route: string): Promise<string> {
    const { body, headers } = await fetchOnce(`${url}/${route}`, { headers: { cookie: this.#cookie } });
    this.#cookie ||= headers['set-cookie']?.find((line) => line.startsWith('connect.sid='))?.split(';')[0] ?? '';
    return body;
  }
}
