import { createHash } from 'node:crypto';
import type { RedisArgument } from './redis-contract.ts';

/** A Lua script and its digest for EVALSHA. */
interface Script {
  readonly text: string;
  readonly sha: string;
}

/** An error in `body` becomes the reply as it is: client libraries look for READONLY at its start. */
function compile(body: string): Script {
  const text = `local isDone, result = pcall(function()${guard}${body}
end)
if isDone or type(result) == 'table' then return result end
return { err = (string.gsub(result, '^.- %-(%u+ )', '%1')) }`;
  return { text, sha: createHash('sha1').update(text).digest('hex') };
}

/**
 * A script is not rolled back, so Redis 7 and later is asked for the permissions before the first write. `call` names a denied
 * command, which Redis 6 and 7.0 do not.
 */
const guard = `
local function denied(command)
  return "NOPERM this user has no permissions to run the '" .. string.lower(command) .. "' command"
end
local function need(command, ...)
  local isKnown, isAllowed = pcall(redis.acl_check_cmd, command, KEYS[1], ...)
  if isKnown and not isAllowed then error(denied(command), 0) end
end
local function call(command, ...)
  local reply = redis.pcall(command, ...)
  if type(reply) ~= 'table' or not reply.err then return reply end
  local isDenied = string.find(reply.err, "can't run this command") or string.find(reply.err, 'no permissions to run')
  error(isDenied and denied(command) or reply.err, 0)
end
need('HSET', 'mark', '')
need('PEXPIREAT', '0')`;

/** A text or bytes, or a list of them. */
type ScriptArgument = RedisArgument | readonly RedisArgument[];

/** A script with the words of one call. */
export interface ScriptCall extends Script {
  readonly words: readonly RedisArgument[];
}

type ArgumentsOf<Kinds> = {
  readonly [Name in keyof Kinds]: Kinds[Name] extends 'list' ? readonly RedisArgument[] : RedisArgument;
};

/** Each argument is a local variable of `body`, and a list is a table. Redis knows only positions, so a list is sent behind its length. */
export function script<const Kinds extends Record<string, 'text' | 'list'>>(
  kinds: Kinds,
  body: string,
): (given: ArgumentsOf<Kinds>) => ScriptCall {
  const names = Object.keys(kinds);
  const made = compile(`${readers}${names.map((name) => `\nlocal ${name} = ${kinds[name]}()`).join('')}${body}`);
  const wordsOf = (one: ScriptArgument): readonly RedisArgument[] =>
    Array.isArray(one) ? [String(one.length), ...one] : [one as RedisArgument];
  return (given) => ({ ...made, words: names.flatMap((name) => wordsOf(given[name] as ScriptArgument)) });
}

const readers = `
local position = 0
local function text()
  position = position + 1
  return ARGV[position]
end
local function list()
  local items = {}
  for at = 1, tonumber(text()) do items[at] = text() end
  return items
end`;

/**
 * `clear` deletes the fields that a tombstone does not keep: attributes, and responses stored under an Idempotency-Key. In a list of
 * fields, each name is followed by its value.
 */
const clear = `
local function clear(key)
  for _, field in ipairs(call('HKEYS', key)) do
    local kind = string.sub(field, 1, 1)
    if kind == '"' or kind == 'k' then call('HDEL', key, field) end
  end
end
local function put(key, fields)
  for at = 1, #fields, 2 do call('HSET', key, fields[at], fields[at + 1]) end
end`;

/**
 * This script and `extendScript` end with a read, because a write removes the key from the server's tracking table, and a read adds it
 * again. KEYS: the session, and optionally the one that it replaces.
 */
export const writeScript = script(
  {
    expectedMark: 'text',
    mark: 'text',
    endsAt: 'text',
    extent: 'text',
    removed: 'list',
    fields: 'list',
    replacedMark: 'text',
    replacedEndsAt: 'text',
    replacedFields: 'list',
  },
  `${clear}
local there = call('HGET', KEYS[1], 'mark')
if there == mark then return 1 end
if (there or '') ~= expectedMark then return 0 end
if extent == 'whole' then clear(KEYS[1]) end
for _, field in ipairs(removed) do call('HDEL', KEYS[1], field) end
put(KEYS[1], fields)
call('HSET', KEYS[1], 'mark', mark)
call('PEXPIREAT', KEYS[1], endsAt)
if KEYS[2] then
  clear(KEYS[2])
  put(KEYS[2], replacedFields)
  call('HSET', KEYS[2], 'mark', replacedMark)
  call('PEXPIREAT', KEYS[2], replacedEndsAt)
end
call('HGET', KEYS[1], 'mark')
return 1`,
);

/** Changes nothing unless `idleField` still has the value `idleTimeout`, from which `endsAt` was computed. Returns the stored version. */
export const extendScript = script(
  { endsAt: 'text', idleField: 'text', idleTimeout: 'text', fields: 'list' },
  `${clear}
if call('EXISTS', KEYS[1]) == 0 then return false end
local isEnded = string.find(call('HGET', KEYS[1], 'head') or '', 'ended', 1, true)
if not isEnded and (call('HGET', KEYS[1], idleField) or '') == idleTimeout then
  put(KEYS[1], fields)
  call('PEXPIREAT', KEYS[1], endsAt)
end
return call('HGET', KEYS[1], 'mark')`,
);

/** An empty value deletes its field. */
export const tableScript = script(
  { endsAt: 'text', fields: 'list' },
  `
for at = 1, #fields, 2 do
  local field, value = fields[at], fields[at + 1]
  if value == '' then call('HDEL', KEYS[1], field)
  elseif call('HGET', KEYS[1], field) ~= value then call('HSET', KEYS[1], field, value) end
end
return call('PEXPIREAT', KEYS[1], endsAt)`,
);

/** Copies the session's present version into `field`. */
export const copyMarkScript = script(
  { field: 'text' },
  `
local mark = call('HGET', KEYS[1], 'mark')
return mark and call('HSET', KEYS[1], field, mark)`,
);

/** Ends a session whatever its version. Returns 1 if the session was live. */
export const endScript = script(
  { versionName: 'text', endsAt: 'text' },
  `${clear}
local head = call('HGET', KEYS[1], 'head')
if not head or not string.find(head, 'lives', 1, true) then return 0 end
clear(KEYS[1])
local version = string.match(call('HGET', KEYS[1], 'mark'), '^%d+') + 1
call('HSET', KEYS[1], 'head', (string.gsub(head, 'lives', 'ended')), 'mark', version .. ' ' .. versionName)
call('PEXPIREAT', KEYS[1], endsAt)
return 1`,
);
