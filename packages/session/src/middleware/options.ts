import { LimpetError, shellWord, suggest } from '@limpet/core';
import { type CookieOptions, findContradictions, prefixOf, ResponseCookie } from '../cookie/session-cookie.ts';
import type { SchemaOptions } from '../request/hidden-attributes.ts';
import { cookieNameDefault, type Runtime } from '../runtime/runtime.ts';

/** The options of `session()`. Under `limpet start` the cookie and header names default to those of the cluster. */
export interface SessionOptions extends SchemaOptions {
  /** The cookie's name. Default: `JSESSIONID`. */
  readonly name?: string;
  /**
   * A header that carries the id too, for clients without a cookie jar; null: none. Under `limpet start` the balancers look
   * for the one of `--session-header`, which is also the default here.
   */
  readonly header?: string | null;
  /** Lets pages of other sites use the header. Your CORS settings have to allow it too. Default: false. */
  readonly crossSite?: boolean;
  readonly cookie?: CookieOptions;
  /** Sends the cookie with every response of a session, which restarts its `maxAge`. */
  readonly rolling?: boolean;
  /**
   * The effect of `req.session = null`: `'destroy'` ends the session; `'keep'`, the default, discards the request's uncommitted changes.
   */
  readonly unset?: 'destroy' | 'keep';
  /** The attribute that identifies the user, such as `'userId'`, for `sessions.destroyAll(userId)`. */
  readonly index?: string;
}

/** The cookie and the header in which balancers look for an id. */
export type ClusterNames = Pick<Runtime, 'cookieName' | 'headerName'>;

const token = /^[!#$%&'*+.^_`|~0-9A-Za-z-]{1,128}$/;
const isFlag = (value: unknown): boolean => typeof value === 'boolean';
const isToken = (value: unknown): boolean => typeof value === 'string' && token.test(value);

interface OptionRule {
  readonly accepts: (value: unknown) => boolean;
  readonly wants: string;
}

const isSchema = (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) >= 1;

const schemaRules: Readonly<Record<keyof SchemaOptions, OptionRule>> = {
  schema: { accepts: isSchema, wants: 'a whole number from 1' },
  reads: { accepts: (value) => Array.isArray(value) && value.every(isSchema), wants: 'a list of whole numbers from 1' },
};

const optionRules: Readonly<Record<keyof SessionOptions, OptionRule>> = {
  ...schemaRules,
  name: { accepts: isToken, wants: 'a cookie name' },
  header: { accepts: (value) => value === null || isToken(value), wants: 'a header name or null' },
  cookie: {
    accepts: (value) => typeof value === 'object' && value !== null,
    wants: 'an object; req.session.cookie takes what depends on the request',
  },
  crossSite: { accepts: isFlag, wants: 'true or false' },
  rolling: { accepts: isFlag, wants: 'true or false' },
  index: { accepts: (value) => typeof value === 'string' && value !== '', wants: 'the name of an attribute' },
  unset: { accepts: (value) => value === 'destroy' || value === 'keep', wants: "'destroy' or 'keep'" },
};

const cookieRules: Readonly<Record<keyof CookieOptions, OptionRule>> = {
  path: { accepts: (value) => typeof value === 'string' && value.startsWith('/'), wants: 'a path from /' },
  httpOnly: { accepts: isFlag, wants: 'true or false' },
  secure: { accepts: (value) => isFlag(value) || value === 'auto', wants: "true, false or 'auto'" },
  sameSite: {
    accepts: (value) => isFlag(value) || value === 'lax' || value === 'strict' || value === 'none',
    wants: "'lax', 'strict', 'none', true or false",
  },
  domain: { accepts: (value) => typeof value === 'string' && value !== '', wants: 'a domain' },
  partitioned: { accepts: isFlag, wants: 'true or false' },
  priority: {
    accepts: (value) => value === 'low' || value === 'medium' || value === 'high',
    wants: "'low', 'medium' or 'high'",
  },
  maxAge: {
    accepts: (value) => typeof value === 'number' && Number.isFinite(value) && value >= 0,
    wants: 'milliseconds, 0 or more',
  },
};

/** Unsupported options of express-session, each with advice. */
const foreignOptions: Readonly<Record<string, string>> = {
  secret: 'leave it out: the keys belong to the cluster (limpet start --secret-file)',
  resave: 'leave it out: only what changed is written',
  saveUninitialized: 'leave it out: a session that stays empty is never created',
  store: 'leave it out: limpet start --store chooses',
  genid: 'leave it out: an id says where its session lives',
  proxy: 'leave it out: the balancer says whether the request came over TLS',
  key: 'use name',
};

const foreignCookieOptions: Readonly<Record<string, string>> = {
  expires: 'use maxAge: a date that is set once would be in the past for later sessions',
  signed: 'leave it out: every id is signed',
};

/** Throws LIMPET_SESSION_OPTION, naming every problem at once. `cluster`: null when the app runs alone. */
export function checkOptions(options: SessionOptions, cluster: ClusterNames | null): void {
  const problems = [
    ...findProblems('', options, optionRules, foreignOptions),
    ...findProblems('cookie.', options.cookie ?? {}, cookieRules, foreignCookieOptions),
  ];
  if (problems.length === 0) {
    const name = options.name ?? cluster?.cookieName ?? cookieNameDefault;
    problems.push(...findContradictions(prefixOf(name), options.cookie ?? {}));
    problems.push(...findUnsendable(options.cookie));
    if (cluster !== null) problems.push(...findStrayNames(options, cluster));
  }
  if (options.cookie?.partitioned === true && options.cookie.secure === false)
    problems.push('cookie.partitioned needs cookie.secure: browsers refuse it otherwise');
  if (options.cookie?.sameSite === 'none' && options.cookie.secure === false)
    problems.push("cookie.sameSite 'none' needs cookie.secure: browsers refuse it otherwise");
  refuse(problems);
}

/** `checkOptions` for a store, where another session middleware takes all other options. */
export function checkSchemaOptions(options: SchemaOptions): void {
  refuse(findProblems('', options, schemaRules, {}));
}

function refuse(problems: readonly string[]): void {
  if (problems.length > 0) throw new LimpetError('LIMPET_SESSION_OPTION', { problems: problems.join('; ') });
}

/** Finds violations of the cookie syntax, such as a semicolon in the domain or path. */
function findUnsendable(cookie: CookieOptions = {}): string[] {
  try {
    ResponseCookie.clear(new ResponseCookie(cookie), 'a', true);
    return [];
  } catch (error) {
    return [`cookie: ${(error as Error).message}`];
  }
}

/** Balancers would not find an id under another name, and would send its requests to the wrong nodes. */
function findStrayNames({ name, header }: SessionOptions, cluster: ClusterNames): string[] {
  const problems: string[] = [];
  if (name !== undefined && name !== cluster.cookieName)
    problems.push(
      `name: the balancers look for the cookie ${cluster.cookieName}: leave it out, or limpet start --cookie ${shellWord(String(name))}`,
    );
  if (typeof header === 'string' && header.toLowerCase() !== cluster.headerName?.toLowerCase())
    problems.push(
      `header: the balancers look for ${cluster.headerName ?? 'no header'}: limpet start --session-header ${shellWord(header)}`,
    );
  return problems;
}

function findProblems(
  prefix: string,
  given: object,
  rules: Readonly<Record<string, OptionRule>>,
  foreign: Readonly<Record<string, string>>,
): string[] {
  const problems: string[] = [];
  for (const [name, value] of Object.entries(given)) {
    const rule = Object.hasOwn(rules, name) ? rules[name] : undefined;
    if (rule === undefined) problems.push(`${prefix}${name}: ${describeUnknown(name, Object.keys(rules), foreign)}`);
    else if (value !== undefined && !rule.accepts(value)) problems.push(`${prefix}${name}: wants ${rule.wants}`);
  }
  return problems;
}

function describeUnknown(name: string, known: readonly string[], foreign: Readonly<Record<string, string>>): string {
  const instead = Object.hasOwn(foreign, name) ? foreign[name] : undefined;
  if (instead !== undefined) return instead;
  const meant = suggest(name, known);
  return meant === null ? `no such option (there are ${known.join(', ')})` : `no such option, did you mean ${meant}?`;
}
