import { createHash } from 'node:crypto';

/** A Lua script and its digest for EVALSHA. */
export interface Script {
  readonly text: string;
  readonly sha: string;
}

/** An error in `body` becomes the reply as it is: client libraries look for READONLY at its start. */
export function script(body: string): Script {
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

/** `clear` deletes the fields that a tombstone does not keep: attributes, and responses stored under an Idempotency-Key. */
const clear = `
local function clear(key)
  for _, field in ipairs(call('HKEYS', key)) do
    local kind = string.sub(field, 1, 1)
    if kind == '"' or kind == 'k' then call('HDEL', key, field) end
  end
end
local function put(key, first, last)
  for at = first, last, 2 do call('HSET', key, ARGV[at], ARGV[at + 1]) end
end`;

/**
 * This script and `extendScript` end with a read, because a write removes the key from the server's tracking table, and a read adds it
 * again.
 *
 * KEYS: the session, and optionally the one that it replaces.
 * ARGV: expected version, new version, expiry, whether the write is whole, count and names of the removed fields, count and name-value
 * pairs of the set fields; then the version, expiry and fields of the replaced session.
 */
export const writeScript = script(`${clear}
local there = call('HGET', KEYS[1], 'mark')
if there == ARGV[2] then return 1 end
if (there or '') ~= ARGV[1] then return 0 end
if ARGV[4] == '1' then clear(KEYS[1]) end
local sets = 6 + tonumber(ARGV[5])
for at = 6, sets - 1 do call('HDEL', KEYS[1], ARGV[at]) end
local last = sets + 2 * tonumber(ARGV[sets])
put(KEYS[1], sets + 1, last)
call('HSET', KEYS[1], 'mark', ARGV[2])
call('PEXPIREAT', KEYS[1], ARGV[3])
if KEYS[2] then
  clear(KEYS[2])
  put(KEYS[2], last + 3, #ARGV)
  call('HSET', KEYS[2], 'mark', ARGV[last + 1])
  call('PEXPIREAT', KEYS[2], ARGV[last + 2])
end
call('HGET', KEYS[1], 'mark')
return 1`);

/** ARGV: expiry, the field and the value of the idle timeout that it was computed from, fields. Returns the stored version. */
export const extendScript = script(`${clear}
if call('EXISTS', KEYS[1]) == 0 then return false end
local isEnded = string.find(call('HGET', KEYS[1], 'head') or '', 'ended', 1, true)
if not isEnded and (call('HGET', KEYS[1], ARGV[2]) or '') == ARGV[3] then
  put(KEYS[1], 4, #ARGV)
  call('PEXPIREAT', KEYS[1], ARGV[1])
end
return call('HGET', KEYS[1], 'mark')`);

/** ARGV: expiry, fields. An empty value deletes its field. */
export const tableScript = script(`
for at = 2, #ARGV, 2 do
  if ARGV[at + 1] == '' then call('HDEL', KEYS[1], ARGV[at])
  elseif call('HGET', KEYS[1], ARGV[at]) ~= ARGV[at + 1] then call('HSET', KEYS[1], ARGV[at], ARGV[at + 1]) end
end
return call('PEXPIREAT', KEYS[1], ARGV[1])`);

/** ARGV: a field, which gets the session's present version. */
export const copyMarkScript = script(`
local mark = call('HGET', KEYS[1], 'mark')
return mark and call('HSET', KEYS[1], ARGV[1], mark)`);

/** Ends a session whatever its version. ARGV: the name of the new version, expiry. Returns 1 if the session was live. */
export const endScript = script(`${clear}
local head = call('HGET', KEYS[1], 'head')
if not head or not string.find(head, 'lives', 1, true) then return 0 end
clear(KEYS[1])
local version = string.match(call('HGET', KEYS[1], 'mark'), '^%d+') + 1
call('HSET', KEYS[1], 'head', (string.gsub(head, 'lives', 'ended')), 'mark', version .. ' ' .. ARGV[1])
call('PEXPIREAT', KEYS[1], ARGV[2])
return 1`);
