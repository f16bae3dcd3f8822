import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { tableUnder } from '../../repository/markdown.ts';
import { repositoryRoot } from '../../repository/tree.ts';
import { runCommand } from '../../support/command.ts';
import { readmeApp } from '../../support/docs/readme-app.ts';
import { blocksOf, readPage } from './manual-code.ts';
import { folderForFile, install, pack, writeFiles } from './tarball.ts';

const folder = folderForFile();

beforeAll(async () => {
  writeFiles(folder, { 'package.json': '{}' });
  const untyped = ['express', 'express-session', 'koa', 'cors', 'supertest', 'node@26'].map((name) => `@types/${name}`);
  const typed = ['fastify', '@fastify/session', 'hono', 'socket.io'];
  // The oldest TypeScript that the manual names.
  await install(folder, [await pack(folder), 'typescript@5.8', ...untyped, ...typed]);
}, 900_000);

/** Every block of the pages about Limpet's modules, and those of other pages that import one. */
const blocks = readdirSync(join(repositoryRoot, 'docs'))
  .filter((page) => page.endsWith('.md'))
  .flatMap((page) => {
    const whole = /^(?:sessions|sockets|migration)\./.test(page) ? blocksOf(page, 'js', 'ts') : [];
    return blocksOf(page, 'js', 'ts', 'diff').filter((code) => whole.includes(code) || code.includes("from 'limpet"));
  });

const frameworks: Readonly<Record<string, readonly [setup: string, handler: string]>> = {
  'limpet/fastify': ["import fastify from 'fastify';\nconst app = fastify();", "app.get('/', (request) =>"],
  'limpet/koa': ["import Koa from 'koa';\nconst app = new Koa();", 'app.use((ctx) =>'],
  'limpet/hono': ["import { Hono } from 'hono';\nconst app = new Hono();", 'app.use(async (c) => void'],
};
const [, , ...rows] = tableUnder(readPage('sessions.md'), '### Fastify, Koa and Hono');
const fromTable = rows.map((cells) => {
  const [module = '', use, session] = cells.slice(1).map((cell) => /`(.*?)`/.exec(cell)?.[1]);
  const [setup, handler] = frameworks[module] ?? [];
  return `import { limpetSession } from '${module}';\n${setup}\n${use};\n${handler} ${session}.cart?.size);`;
});

/** What the manual says in prose. */
const fromProse = [
  "import { getSession } from 'limpet/next';\n(await getSession({ rolling: true })).cart?.clear();",
  "import { session, sessions } from 'limpet';\napp.use(session({ index: 'userId' }));\nawait sessions.destroyAll(7);",
  "import { LimpetError } from 'limpet/errors';\nconst codeOf = (error: unknown) => error instanceof LimpetError && error.code;",
  "import { subscribe } from 'limpet/broadcast';\nsubscribe<string>('prices', (sku) => sku.trim());",
  `import { limpetAdapter } from 'limpet/socket.io';
import { Server } from 'socket.io';
new Server(server, { adapter: limpetAdapter(), connectionStateRecovery: {} });`,
  `import fastifySession from '@fastify/session';
import fastify from 'fastify';
import { limpet } from 'limpet/fastify-session';
fastify().register(fastifySession, { ...limpet(), secret });`,
];

/** What the examples leave to the reader. */
const given = `
declare const app: import('express').Express, io: import('socket.io').Server, server: import('node:http').Server;
type IncomingMessage = import('node:http').IncomingMessage;
declare const cors: typeof import('cors'), port: number, secret: string;
declare const cron: { schedule(when: string, job: () => unknown): void };
declare function findUser(name: string, password: string): Promise<{ id: number } | null>;
declare function transfer(session: object, order: unknown): Promise<object>;
declare function sendReports(): Promise<void>;
`;

/** Without it, types that have silently become `any` would pass. */
const mistake = "// @ts-expect-error not a number\napp.use((req) => { req.session.visits = 'one'; });";

const typedParameters = /in TypeScript write `(.*?)`/.exec(readPage('migration.md'))?.[1];
const all = [...blocks, ...fromTable, ...fromProse].map((code) =>
  code.replace('engine.use((req, _res, next)', `engine.use(${typedParameters}`),
);
const isForOtherMiddleware = (code: string): boolean => /'limpet\/\w+-session'/.test(code);
const isForAnyApp = (code: string): boolean =>
  /'limpet\//.test(code) && !/'limpet'|limpetSession|getSession/.test(code);

/** Two projects, because each kind of session declares `req.session` for all files. */
const projects = {
  "Limpet's sessions": {
    examples: [...all.filter((code) => !isForOtherMiddleware(code)), mistake],
    globals: "declare const session: typeof import('limpet').session;",
    attributes: `import type {} from 'limpet';
declare module 'limpet' { interface SessionData { visits: number; clicks: number; userId: number; hasSocket: boolean } }`,
  },
  'express-session': {
    examples: [...all.filter(isForAnyApp), readmeApp, mistake],
    globals: '',
    attributes: `import type {} from 'express-session';
declare module 'express-session' { interface SessionData { visits: number } }`,
  },
};

/** CommonJS has no `await` outside of a function. */
function asModule(code: string): string {
  if (code.includes('declare module')) return code;
  const imports = /^import .*\n/gm;
  return `${code.match(imports)?.join('') ?? ''}export async function example() {\n${code.replace(imports, '')}\n}\n`;
}

test('has an example of every module that the manual lists', () => {
  const [, , ...listed] = tableUnder(readPage('exports.md'), '# Exports');
  const modules = listed.flatMap(([cell = '']) => cell.match(/limpet[\w/.-]*/g) ?? []);
  expect(modules.length).toBeGreaterThan(10);
  expect(modules.filter((module) => !all.some((code) => code.includes(`from '${module}'`)))).toEqual([]);
});

describe.each(Object.entries(projects))("the manual's examples in an app with %s", (_, project) => {
  test.each([
    ['the newest', 'nodenext', 'module', {}],
    ['the newest', 'nodenext', 'commonjs', {}],
    ['the newest', 'preserve', 'module', { moduleResolution: 'bundler' }],
    ['the oldest', 'nodenext', 'commonjs', {}],
    ['the oldest', 'commonjs', 'commonjs', { target: 'es2021', esModuleInterop: true }],
  ])('compile with %s TypeScript, for the module %s and the type %s', async (age, module, type, more) => {
    const compilerOptions = {
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      types: ['node'],
      target: 'es2023',
      module,
      ...more,
    };
    const files = {
      ...Object.fromEntries(project.examples.map((code, at) => [`example-${at}.ts`, asModule(code)])),
      'given.d.ts': given + project.globals,
      'session.d.ts': project.attributes,
    };
    writeFiles(join(folder, 'app'), {
      ...files,
      'package.json': JSON.stringify({ type }),
      'tsconfig.json': JSON.stringify({ compilerOptions, files: Object.keys(files) }),
    });
    const compiler = join(age === 'the oldest' ? folder : repositoryRoot, 'node_modules/.bin/tsc');
    const { stdout, code } = await runCommand(compiler, ['-p', 'app', '--pretty'], { folder, timeoutMs: 180_000 });
    expect([stdout, code]).toEqual(['', 0]);
  });
});
