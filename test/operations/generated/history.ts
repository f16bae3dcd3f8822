import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** When a request was sent. Its id is in the journal once for each time that a process has worked on it. */
export interface SentRequest {
  readonly id: string;
  readonly sentMs: number;
}

interface Period {
  untilMs: number;
}

const severalMark = 'several processes may serve';

/** What has happened to one cluster, and what was wrong about it. */
export class History {
  readonly findings: string[] = [];
  readonly timeline: string[] = [];
  readonly #journal: string;
  readonly #kills: (Period & { readonly pid: number })[] = [];
  readonly #outages: Period[] = [];
  #requests = 0;
  /** The lines of the journal before this one may have edits that the operator has put at risk. */
  #editsFrom = 0;
  #risksEdits = false;

  /** `folder`: the app's working directory. */
  constructor(folder: string) {
    this.#journal = join(folder, 'journal.txt');
    writeFileSync(this.#journal, '');
    writeFileSync(join(folder, 'edits.json'), '[]');
  }

  get requests(): number {
    return this.#requests;
  }

  log(text: string): void {
    this.timeline.push(`${new Date().toISOString().slice(11, 23)} ${text}`);
  }

  fail(text: string): void {
    this.findings.push(text);
    this.log(`WRONG: ${text}`);
  }

  beginRequest(): SentRequest {
    this.#requests += 1;
    return { id: `r${this.#requests}`, sentMs: performance.now() };
  }

  /** Call before the signal, and call the result when the cluster has noticed the death. */
  beginKill(pid: number): () => void {
    return begin(this.#kills, { pid, untilMs: Number.POSITIVE_INFINITY });
  }

  /** Call before the only node is given code that cannot start, and call the result when it serves again. */
  beginOutage(): () => void {
    return begin(this.#outages, { untilMs: Number.POSITIVE_INFINITY });
  }

  /** Whether a worker was killed during the request, and no other worker is known to have got it in that one's place. */
  wasKilledDuring({ id, sentMs }: SentRequest): boolean {
    const kills = this.#kills.filter(({ untilMs }) => sentMs <= untilMs);
    if (kills.length === 0) return false;
    const pids = this.#readJournal().flatMap((line) => (line.endsWith(` ${id}`) ? [Number.parseInt(line, 10)] : []));
    return pids.length === 0 || kills.some(({ pid }) => pids.includes(pid));
  }

  wasOutageDuring({ sentMs }: SentRequest): boolean {
    return this.#outages.some(({ untilMs }) => sentMs <= untilMs);
  }

  /** From now on the operator has asked for more than one process. */
  allowSeveralProcesses(): void {
    appendFileSync(this.#journal, `${severalMark}\n`);
  }

  /** The operator has chosen the quick changeover, which may lose the edits up to the next `checkEdits`. */
  riskEdits(): void {
    this.#risksEdits = true;
  }

  /** Until several processes were allowed, the app has every edit, apart from those that were in the memory of a killed process. */
  async checkEdits(readEdits: () => Promise<readonly string[]>): Promise<void> {
    const lines = this.#readJournal();
    if (lines.includes(severalMark)) return;
    if (this.#risksEdits) this.#editsFrom = lines.length;
    this.#risksEdits = false;
    const kept = new Set(await readEdits());
    const made = lines.slice(this.#editsFrom).flatMap((line) => {
      const [pid, id = '', verb] = line.split(' ');
      return verb === 'edits' && !this.#kills.some((kill) => kill.pid === Number(pid)) ? [id] : [];
    });
    const lost = made.filter((id) => !kept.has(id));
    if (lost.length > 0)
      this.fail(`${lost.length} of ${made.length} edits of the app's file are lost, first ${lost[0]}`);
    else this.log(`the app has all ${made.length} edits`);
  }

  /** Until several were allowed, no process may have served after its successor began to. */
  checkOneProcess(): void {
    const replaced = new Set<string>();
    let serving = '';
    for (const line of this.#readJournal()) {
      if (line === severalMark) return;
      const [pid = ''] = line.split(' ');
      if (replaced.has(pid)) {
        this.fail(`two processes serve in a cluster of one node: ${pid} and ${serving}`);
        return;
      }
      if (pid !== serving) replaced.add(serving);
      serving = pid;
    }
  }

  #readJournal(): readonly string[] {
    return readFileSync(this.#journal, 'utf8').split('\n').slice(0, -1);
  }
}

function begin<Kind extends Period>(periods: Kind[], period: Kind): () => void {
  periods.push(period);
  return () => {
    period.untilMs = performance.now();
  };
}
