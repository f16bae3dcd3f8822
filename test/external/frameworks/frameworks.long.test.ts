import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { tableUnder } from '../../repository/markdown.ts';
import { openBrowser } from '../../support/browser.ts';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { build, frameworkEnv, install, suiteFolder } from './prepare.ts';

interface Framework {
  /** The first cell of its row in the manual, where `%` stands for the major version of `package`. */
  readonly title: string;
  readonly package: string;
  /** Its folder in `apps/`. */
  readonly app: string;
  /** It imports `apps/account.js`, which calls `getSession()`. */
  readonly usesGetSession?: true;
  readonly build?: string;
  /** A self-contained build, which runs from a copy that has no other packages above it. */
  readonly output?: string;
  /** The folder within `output` that has the app. */
  readonly within?: string;
  /** The argument of `limpet start`. */
  readonly start: string;
}

const next = {
  package: 'next',
  app: 'next',
  usesGetSession: true,
  build: 'NEXT_OUTPUT=standalone next build',
} as const;

const frameworks: readonly Framework[] = [
  {
    title: 'Express % with express-session, Passport, CSRF tokens and Mongoose values',
    package: 'express',
    app: 'express',
    start: 'server.js',
  },
  { title: 'Sails %', package: 'sails', app: 'sails', start: 'app.js' },
  { title: 'Fastify % with @fastify/session', package: 'fastify', app: 'fastify', start: 'server.js' },
  { title: 'hapi %', package: '@hapi/hapi', app: 'hapi', usesGetSession: true, start: 'server.js' },
  {
    title: "Next.js % with `output: 'standalone'`",
    ...next,
    output: '.next/standalone',
    within: 'out/next',
    start: 'server.js',
  },
  { title: 'Next.js %', ...next, start: 'next start' },
  {
    title: 'Nitro %',
    package: 'nitropack',
    app: 'nitro',
    usesGetSession: true,
    build: 'nitro build',
    output: '.output',
    start: 'server/index.mjs',
  },
  {
    title: 'React Router %',
    package: 'react-router',
    app: 'react-router',
    usesGetSession: true,
    build: 'react-router build',
    start: 'react-router-serve build/server/index.js',
  },
  {
    title: 'Astro % with @astrojs/node',
    package: 'astro',
    app: 'astro',
    usesGetSession: true,
    build: 'astro build',
    start: 'dist/server/entry.mjs',
  },
  {
    title: 'an MCP server of SDK %, Streamable HTTP and SSE',
    package: '@modelcontextprotocol/sdk',
    app: 'mcp',
    start: 'server.js',
  },
];

interface User {
  signIn(): Promise<void>;
  /** Returns what the app then shows: `user=anna clicks=2`. */
  click(): Promise<string>;
  signOut(): Promise<void>;
}

/** A browser that submits forms, with the CSRF token of the last page if that has one. */
function createWebUser(url: string, username: string): User {
  const client = new Client(url);
  let csrf = '';
  async function load(): Promise<string> {
    const { status, body } = await client.get('/me');
    expect(status, body).toBe(200);
    csrf = /csrf=(\w+)/.exec(body)?.[1] ?? '';
    return /user=\w+ clicks=\w+/.exec(body)?.[0] ?? body;
  }
  async function submit(path: string, fields = {}): Promise<string> {
    const headers = { 'content-type': 'application/x-www-form-urlencoded', origin: new URL(url).origin };
    const { status, body } = await client.post(path, String(new URLSearchParams({ ...fields, csrf })), { headers });
    expect(status, body).toBe(303);
    return load();
  }
  return {
    async signIn() {
      await load();
      await submit('/login', { username, password: 'secret' });
    },
    click: () => submit('/click'),
    async signOut() {
      const signedIn = new Map(client.cookies);
      await submit('/logout');
      for (const [name, value] of signedIn) client.cookies.set(name, value);
      expect(await load()).toBe('user=undefined clicks=undefined');
      client.close();
    },
  };
}

async function createUser({ app }: Framework, url: string, name: string, at: number): Promise<User> {
  if (app !== 'mcp') return createWebUser(url, name);
  const { createMcpUser } = await import(join(suiteFolder, 'mcp-user.js'));
  return createMcpUser(url, name, at % 2 === 0 ? '/mcp' : '/sse');
}

const names = ['anna', 'ben', 'chen', 'dora', 'emil', 'fay', 'gus', 'hana'];
const nodes = ['n1', 'n2'];

/** Signs in, clicks, kills every worker, clicks, restarts, clicks. Returns the events that the sessions of all users have survived. */
async function runScript(framework: Framework, cluster: SpawnedCluster): Promise<readonly string[]> {
  const users = await Promise.all(names.map((name, at) => createUser(framework, cluster.url, name, at)));
  let clicks = 0;
  // All at once, so that a mix-up of overlapping requests would show.
  const clickAll = (): Promise<string[]> => Promise.all(users.map((user) => user.click()));
  const expected = (): string[] => names.map((name) => `user=${name} clicks=${clicks}`);
  async function signInAndClick(): Promise<void> {
    await Promise.all(users.map((user) => user.signIn()));
    for (clicks = 1; clicks <= 3; clicks++) expect(await clickAll()).toEqual(expected());
  }
  const events = {
    async 'a kill'() {
      await Promise.all(nodes.map((node) => cluster.kill(node)));
    },
    async 'a restart'() {
      const { code, stderr } = await runLimpet(['restart', '--run-dir', cluster.runDir], {
        timeoutMs: 240_000,
      });
      expect(code, stderr).toBe(0);
    },
  };
  const survived: string[] = [];
  await signInAndClick();
  for (const [event, cause] of Object.entries(events)) {
    await cause();
    await cluster.settled(120_000);
    const shown = await clickAll();
    if (shown.every((text) => text === 'no session')) await signInAndClick();
    else {
      expect(shown, `after ${event}`).toEqual(expected());
      survived.push(event);
      clicks += 1;
    }
  }
  await Promise.all(users.map((user) => user.signOut()));
  return survived;
}

const builds = new Map<string, Promise<string>>();

/** Builds the app, once for all rows that share it, and returns the folder to start it in. */
async function prepare({ app, usesGetSession, build: command, output, within = '' }: Framework): Promise<string> {
  const building = builds.get(app) ?? build(app, usesGetSession ? ['account.js'] : [], command);
  builds.set(app, building);
  if (output === undefined) {
    // If the clone is in the temporary folder, the end of a test removes the folder in which its cluster has run.
    builds.delete(app);
    return building;
  }
  const copy = temporaryFolder();
  cpSync(join(await building, output), copy, { recursive: true, verbatimSymlinks: true });
  return join(copy, within);
}

/** The app's lines that name Limpet. */
function changedLines({ app, usesGetSession }: Framework): readonly string[] {
  const own = readdirSync(join(suiteFolder, 'apps', app), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
  return [...(usesGetSession ? [join(suiteFolder, 'apps/account.js')] : []), ...own]
    .flatMap((file) => readFileSync(file, 'utf8').split('\n'))
    .filter((line) => /limpet/i.test(line))
    .map((line) => line.trim().replace(/[;,]$/, ''));
}

const page = readFileSync(new URL('../../../docs/compatibility.md', import.meta.url), 'utf8');
const [, , ...rows] = tableUnder(page, '## What survives');
const { dependencies } = JSON.parse(readFileSync(join(suiteFolder, 'package.json'), 'utf8'));
const titleOf = ({ title, package: name }: Framework): string => title.replace('%', dependencies[name].split('.')[0]);

beforeAll(install, 600_000);

test('the manual lists the frameworks of this suite', () => {
  expect(rows.map(([title]) => title)).toEqual(frameworks.map(titleOf));
});

test.each(frameworks.map((framework) => [titleOf(framework), framework] as const))(
  '%s keeps the sessions that the manual says',
  async (title, framework) => {
    const folder = await prepare(framework);
    const cluster = await startCluster({
      app: framework.start,
      folder,
      nodes: nodes.length,
      balancers: 2,
      // The event streams of MCP never end, so a restart waits for all of this time.
      flags: ['--drain-time', '1s'],
      env: frameworkEnv,
    });
    const survived = await runScript(framework, cluster).catch((error: unknown) => {
      throw new Error(`the script failed, and the cluster printed:\n${cluster.output()}`, { cause: error });
    });
    expect(await cluster.stop()).toBe(0);
    const lines = changedLines(framework).map((line) => `\`${line}\``);
    expect(rows.find(([first]) => first === title)).toEqual([
      title,
      lines.join(', ') || 'none',
      `\`${framework.start}\``,
      survived.join(', ') || 'neither',
    ]);
  },
);

test.each(frameworks.filter(({ app }) => app === 'next'))(
  'warns of the cache of Next.js once the app revalidates a page, under $start',
  async (framework) => {
    const folder = await prepare(framework);
    const cluster = await startCluster({ app: framework.start, folder, nodes: 2, env: frameworkEnv });
    const warnings = async (): Promise<string> => String(Reflect.get(await cluster.status(), 'appMemory'));
    await createWebUser(cluster.url, 'anna').signIn();
    expect(await warnings()).not.toContain('revalidatePath');
    expect((await fetch(`${cluster.url}/publish`, { method: 'POST' })).status).toBe(200);
    await expect.poll(warnings).toContain('next: revalidatePath');
  },
);

/** Clicks until the text appears, because a click before hydration does nothing. */
const clickUntil = (page: Page, name: string, text: string) =>
  waitUntil(
    async () => {
      if (await page.getByText(text).first().isVisible()) return true;
      await page.getByText(name, { exact: true }).click();
      return false;
    },
    { every: 500, what: text },
  );

test('keeps the chunks, server actions and links of open Next.js tabs working after a deploy', async () => {
  const buildRelease = (name: string) => build('next-tabs', [], `NEXT_PUBLIC_BUILD=${name} next build`, `tabs-${name}`);
  const [first, second] = [await buildRelease('one'), await buildRelease('two')];
  const cluster = await startCluster({
    app: 'next start',
    nodes: 1,
    env: frameworkEnv,
    through: (command) => ['sh', '-c', 'cd "$0" && exec "$@"', first, ...command],
  });
  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const context = await browser.newContext();
  const failures: string[] = [];
  context.on('weberror', (error) => failures.push(error.error().message));
  context.on('response', (response) => {
    if (response.status() >= 400 && !response.url().endsWith('favicon.ico')) failures.push(response.url());
  });
  const open = async (): Promise<Page> => {
    const page = await context.newPage();
    await page.goto(cluster.url);
    return page;
  };
  const [used, idle] = [await open(), await open()];

  const words = ['deploy', 'next start', '--cwd', second, '--keep-old', '1h', '--over', '0s'];
  const options = { folder: cluster.folder, env: frameworkEnv, timeoutMs: 240_000 };
  expect(await runLimpet([...words, '--run-dir', cluster.runDir], options)).toMatchObject({ code: 0 });
  await clickUntil(used, 'order', 'ordered at one');
  await clickUntil(used, 'help', 'help of one');

  const fresh = await open();
  await clickUntil(fresh, 'cart', 'cart of two');
  await clickUntil(fresh, 'order', 'ordered at two');
  await clickUntil(idle, 'cart', 'cart of one');
  expect(failures).toEqual([]);
}, 900_000);

test.each(frameworks.filter(({ app, output }) => app === 'astro' || (app === 'next' && output === undefined)))(
  '--compress streams a page of $package to Chromium, which sees the cut at a kill',
  async (framework) => {
    const gate = join(temporaryFolder(), 'gate');
    const env = { ...frameworkEnv, GATE: gate, NEXT_COMPRESS: 'off' };
    const folder = await prepare(framework);
    const cluster = await startCluster({ app: framework.start, folder, nodes: 1, flags: ['--compress'], env });
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const tab = await browser.newPage();
    const url = `${cluster.url}/stream`;
    const open = async (): Promise<void> => {
      const response = await tab.goto(url, { waitUntil: 'commit' });
      expect(await response?.headerValue('content-encoding')).toBe('gzip');
      await tab.getByText('the first part').waitFor();
    };
    await open();
    const failed = tab.waitForEvent('requestfailed', (request) => request.url() === url);
    await cluster.kill('n1');
    expect((await failed).failure()?.errorText).toBe('net::ERR_INCOMPLETE_CHUNKED_ENCODING');

    await cluster.settled(120_000);
    await open();
    writeFileSync(gate, '');
    await tab.getByText('the second part').waitFor();
  },
);
