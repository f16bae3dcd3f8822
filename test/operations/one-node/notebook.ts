import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { type CommandResult, runLimpet } from '../../support/command.ts';
import { hangMs, spanOf, waitUntil } from '../../support/wait-until.ts';

const code = `require(${JSON.stringify(fileURLToPath(new URL('../../apps/starting/notebook.cjs', import.meta.url)))});`;

/** What went wrong for the users, and the statuses that they got. */
interface NotesOutcome {
  readonly lost: readonly string[];
  readonly statuses: readonly number[];
}

/** A cluster of one node that runs `test/apps/starting/notebook.cjs`, which is there as `a/app.cjs` and as `b/app.cjs`. */
export class Notebook {
  cluster: SpawnedCluster;
  readonly #flags: readonly string[];

  private constructor(cluster: SpawnedCluster, flags: readonly string[]) {
    this.cluster = cluster;
    this.#flags = flags;
  }

  static async start(flags: readonly string[] = [], env = {}): Promise<Notebook> {
    const folder = temporaryFolder();
    for (const name of ['a', 'b']) {
      mkdirSync(join(folder, name));
      writeFileSync(join(folder, name, 'app.cjs'), code);
    }
    return new Notebook(await startCluster({ app: 'a/app.cjs', nodes: 1, folder, flags, env }), flags);
  }

  /** What the processes have done, in order. */
  get journal(): readonly string[] {
    return readFileSync(this.#path('journal'), 'utf8').trim().split('\n');
  }

  mark(file: string): void {
    writeFileSync(this.#path(file), '');
  }

  unmark(file: string): void {
    rmSync(this.#path(file));
  }

  run(...words: string[]): Promise<CommandResult> {
    const { runDir, folder } = this.cluster;
    return runLimpet([...words, '--run-dir', runDir], { folder, timeoutMs: 2 * hangMs });
  }

  async until(line: string): Promise<void> {
    await waitUntil(() => this.journal.includes(line), { what: line });
  }

  async untilStage(stage: string): Promise<void> {
    await waitUntil(async () => (await this.cluster.status()).rollout?.stage === stage, { what: stage });
  }

  /** Kills the supervisor, awaits `meanwhile`, and starts the next one. */
  async replaceSupervisor(meanwhile: () => Promise<unknown> = async () => {}): Promise<void> {
    const { supervisor, folder } = this.cluster;
    supervisor.kill('SIGKILL');
    await this.cluster.ended();
    await meanwhile();
    this.cluster = await startCluster({ app: 'a/app.cjs', nodes: 1, folder, flags: this.#flags });
  }

  /** Three users write notes and count them in their sessions, until the returned function is called. */
  async use(pauseMs = 20): Promise<() => Promise<NotesOutcome>> {
    const [acknowledged, lost, statuses] = [[] as string[], [] as string[], new Set<number>()];
    let [isOver, written] = [false, 0];
    const write = async (user: Client): Promise<void> => {
      for (let count = 0; !isOver; await spanOf(pauseMs)) {
        const note = `note-${written++}`;
        const response = await user.send(`/notes/${note}`, { method: 'POST', timeoutMs: hangMs });
        statuses.add(response.status);
        if (response.status !== 200) continue;
        acknowledged.push(note);
        if (response.json<{ count: number }>().count !== ++count) lost.push(`the session's count ${count}`);
      }
      user.close();
    };
    const writing = Promise.all([1, 2, 3].map(() => write(new Client(this.cluster.url))));
    writing.catch(() => {});
    onTestFinished(() => {
      isOver = true;
    });
    await waitUntil(() => acknowledged.length > 2);
    return async () => {
      isOver = true;
      await writing;
      const kept = new Set((await (await fetch(`${this.cluster.url}/notes`)).json()) as string[]);
      return { lost: [...lost, ...acknowledged.filter((note) => !kept.has(note))], statuses: [...statuses].sort() };
    };
  }

  #path(file: string): string {
    return join(this.cluster.folder, file);
  }
}

/** The journal of these versions if each ends before the next one starts. The last one still runs. */
export const inTurns = (...versions: string[]): readonly string[] =>
  versions.flatMap((version) => ['starts', 'is told to end', 'ends'].map((what) => `${version} ${what}`)).slice(0, -2);
