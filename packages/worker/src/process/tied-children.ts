import { ChildProcess, type SpawnOptions } from 'node:child_process';

/**
 * When a worker ends, the supervisor kills its process group. A child with `detached` is outside that group, and Puppeteer and Playwright
 * start the browser so, to be able to kill all its processes at once. Node's manual asks two more things of a child that shall outlive its
 * parent: `unref()`, and no pipes to the parent. A detached child with neither is tied to the worker.
 *
 * Calls `onChange` with the pids of all tied children whenever they change.
 */
export function watchTiedChildren(onChange: (pids: readonly number[]) => void): void {
  const tied = new Set<number>();
  const prototype = ChildProcess.prototype as ChildProcess & { spawn(options: SpawnOptions): unknown };
  const { spawn, unref } = prototype;
  const release = ({ pid }: ChildProcess): void => {
    if (pid !== undefined && tied.delete(pid)) onChange([...tied]);
  };
  prototype.spawn = function spawnWatched(options) {
    const result = spawn.call(this, options);
    const hasPipe = this.connected || this.stdio?.some(Boolean);
    if (options.detached && hasPipe && this.pid !== undefined) {
      onChange([...tied.add(this.pid)]);
      this.once('exit', () => release(this));
    }
    return result;
  };
  prototype.unref = function unrefWatched() {
    release(this);
    unref.call(this);
  };
}
