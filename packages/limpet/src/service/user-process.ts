import { spawn, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';

/*
 * A Node 20 that is linked to the system's libuv, such as Debian 13's, refuses process.seteuid (CVE-2024-22017). There a second process
 * has the user's rights, and makes the synchronous calls of node:fs in place of this one.
 */

const callNames = Object.keys(fs).filter((name) => name.endsWith('Sync'));
/** These functions as they are without a `FileCallRedirect`. */
const own = Object.fromEntries(callNames.map((name) => [name, Reflect.get(fs, name)])) as typeof fs;

/** Each message is its length in four bytes, and then a serialized value. The program is text, as the user may be unable to read Limpet. */
const program = `
const { deserialize, serialize } = v8;
function read(length) {
  const bytes = Buffer.alloc(length);
  for (let at = 0; at < length; ) at += fs.readSync(0, bytes, at, length - at) || process.exit();
  return bytes;
}
function describe(value) {
  if (Array.isArray(value)) return value.map(describe);
  if (!value?.isFile) return value;
  const tests = ['isFile', 'isDirectory', 'isSymbolicLink', 'isSocket', 'isFIFO', 'isBlockDevice', 'isCharacterDevice'];
  return { ...value, tests: tests.map((name) => [name, value[name]()]) };
}
for (;;) {
  const [name, args] = deserialize(read(read(4).readUInt32BE()));
  let reply;
  try {
    reply = { result: describe(fs[name](...args)), filled: name === 'readSync' ? args[1] : undefined };
  } catch (error) {
    reply = { error: { ...error, message: error.message } };
  }
  const [head, body] = [Buffer.alloc(4), serialize(reply)];
  head.writeUInt32BE(body.length);
  fs.writeFileSync(1, Buffer.concat([head, body]));
}`;

/** Gives a description of a file its methods back. */
function revive(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(revive);
  const { tests } = Object(value) as { readonly tests?: readonly (readonly [string, boolean])[] };
  return tests ? { ...Object(value), ...Object.fromEntries(tests.map(([name, is]) => [name, () => is])) } : value;
}

/** Node's own pipes to a child cannot be read synchronously. */
function openPipe(env: NodeJS.ProcessEnv): { readonly reader: number; readonly writer: number } {
  const folder = own.mkdtempSync(join(tmpdir(), 'limpet-pipe-'));
  const path = join(folder, 'pipe');
  spawnSync('mkfifo', [path], { env });
  // Each end of a pipe opens only when the other one is open.
  const both = own.openSync(path, 'r+');
  const pipe = { reader: own.openSync(path, 'r'), writer: own.openSync(path, 'w') };
  own.closeSync(both);
  own.unlinkSync(path);
  own.rmdirSync(folder);
  return pipe;
}

interface UserIds {
  readonly uid: number;
  readonly gid: number;
  readonly groups: readonly number[];
}

/** A process that works with files as a user. It ends with this process at the latest. */
class UserProcess {
  readonly #requests: number;
  readonly #replies: number;

  constructor({ uid, gid, groups }: UserIds, env: NodeJS.ProcessEnv) {
    const [requests, replies] = [openPipe(env), openPipe(env)];
    // Its real user stays root, so the user can neither signal nor trace it, and so cannot forge its replies.
    const ids = [`--euid=${uid}`, `--egid=${gid}`, `--groups=${groups.join()}`];
    // In a session of its own it outlives a Ctrl-C, after which the install is undone.
    spawn('setpriv', [...ids, process.execPath, '-e', program], {
      cwd: '/',
      env,
      detached: true,
      stdio: [requests.reader, replies.writer, 'inherit'],
    })
      .on('error', () => {})
      .unref();
    for (const fd of [requests.reader, replies.writer]) own.closeSync(fd);
    [this.#requests, this.#replies] = [requests.writer, replies.reader];
  }

  #read(length: number): Buffer {
    const bytes = Buffer.alloc(length);
    for (let at = 0; at < length;) {
      const count = own.readSync(this.#replies, bytes, at, length - at, null);
      if (count === 0) throw new Error(`setpriv has not run ${process.execPath} as the user, or that has ended`);
      at += count;
    }
    return bytes;
  }

  /** Throws if an argument is a function. */
  call(name: string, args: readonly unknown[]): unknown {
    const [head, body] = [Buffer.alloc(4), serialize([name, args])];
    head.writeUInt32BE(body.length);
    const message = Buffer.concat([head, body]);
    for (let at = 0; at < message.length;) at += own.writeSync(this.#requests, message, at);
    const { result, filled, error } = deserialize(this.#read(this.#read(4).readUInt32BE()));
    if (error !== undefined) throw Object.assign(new Error(error.message), error);
    if (filled !== undefined) (args[1] as Uint8Array).set(filled);
    return revive(result);
  }

  /** Returns when the process has ended. */
  end(): void {
    own.closeSync(this.#requests);
    own.readSync(this.#replies, Buffer.alloc(1));
    own.closeSync(this.#replies);
  }
}

/**
 * Sends every synchronous call of node:fs to a process of the chosen user. Its constructor replaces these functions for all modules, as a
 * change of user would affect them all: a call that was forgotten would otherwise run as root. Make only one.
 */
export class FileCallRedirect {
  readonly #env: NodeJS.ProcessEnv;
  readonly #processes = new Map<number, UserProcess>();
  #user: UserIds | null = null;

  constructor(env: NodeJS.ProcessEnv) {
    this.#env = env;
    for (const name of callNames) Object.assign(fs, { [name]: (...args: unknown[]) => this.#call(name, args) });
    syncBuiltinESMExports();
  }

  /** With null, this process makes the calls itself. */
  sendTo(user: UserIds | null): void {
    this.#user = user;
  }

  /** The next call starts its process again. */
  endProcesses(): void {
    for (const one of this.#processes.values()) one.end();
    this.#processes.clear();
  }

  #call(name: string, args: readonly unknown[]): unknown {
    if (this.#user === null) return Reflect.get(own, name)(...args);
    const found = this.#processes.get(this.#user.uid) ?? new UserProcess(this.#user, this.#env);
    this.#processes.set(this.#user.uid, found);
    return found.call(name, args);
  }
}
