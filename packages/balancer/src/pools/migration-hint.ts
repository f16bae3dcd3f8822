import type { DetectedId } from '@limpet/core';

/** The import and the call that replace an app's own session layer with Limpet's. */
interface MigrationHint {
  readonly names: RegExp;
  readonly lines: readonly [string, string];
}

const remedies: readonly MigrationHint[] = [
  {
    names: /^connect\.sid$/,
    lines: ["const { limpet } = require('limpet/express-session')", 'session({ ...limpet(), … })'],
  },
  {
    names: /^sessionId$/,
    lines: ["const { limpet } = require('limpet/fastify-session')", 'register(fastifySession, { ...limpet(), … })'],
  },
  {
    names: /^koa[.:]s/,
    lines: ["const { limpetSession } = require('limpet/koa')", 'app.use(limpetSession())'],
  },
];

const usual: MigrationHint['lines'] = ["const { session } = require('limpet')", 'app.use(session())'];

/** The two lines of code that keep an app's sessions, by one of their ids and the name of the cookie or header that has it. */
export function migrationHintLines({ name, id }: DetectedId): string {
  // express-session signs its ids like that, whatever the cookie is called.
  const known = id.startsWith('s%3A') ? 'connect.sid' : name;
  const [first, second] = remedies.find(({ names }) => names.test(known))?.lines ?? usual;
  return `${first} and ${second}`;
}
