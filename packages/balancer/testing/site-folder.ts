import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { StaticPlan, Welcome } from '@limpet/config';
import { get, type RawResponse, raw, TestCluster, type WorkerHandler } from './harness.ts';

export type SiteFiles = Readonly<Record<string, string | Buffer | { readonly link: string }>>;

/** A temporary folder, and a balancer that serves its `public`. */
export class SiteFolder {
  readonly path = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-site-')));
  /** Each is the text of a warning, and the file that it names. */
  readonly warnings: string[] = [];
  port = 0;
  #cluster: TestCluster | null = null;

  at(name: string): string {
    return join(this.path, name);
  }

  put(files: SiteFiles): this {
    for (const [name, content] of Object.entries(files)) {
      mkdirSync(dirname(this.at(name)), { recursive: true });
      if (typeof content === 'object' && 'link' in content) symlinkSync(content.link, this.at(name));
      else writeFileSync(this.at(name), content);
    }
    return this;
  }

  /** Without `app`, the site has only files. */
  async serve(plan: Partial<StaticPlan> = {}, welcome: Partial<Welcome> = {}, app?: WorkerHandler): Promise<void> {
    const whole = { folders: [{ prefix: '', folder: this.at('public') }], withheld: [], sandboxed: [], ...plan };
    const warn = (fields: unknown, text?: string): void => void this.warnings.push(`${text} ${Object(fields).file}`);
    this.#cluster = new TestCluster({
      nodes: app === undefined ? 0 : 1,
      log: { debug: () => {}, warn, error: (...values: unknown[]) => console.error(...values) },
      welcome: { hasNodes: app !== undefined, staticPlans: { 0: whole }, ...welcome },
    });
    this.port = await this.#cluster.start(app ?? null);
  }

  /** Sends the path as it is written. */
  get(path: string, lines: readonly string[] = [], method = 'GET'): Promise<RawResponse> {
    return raw(this.port, get(path, lines, method));
  }

  async show(path: string, lines: readonly string[] = [], method = 'GET'): Promise<string> {
    const { status, body } = await this.get(path, lines, method);
    return `${status} ${body}`;
  }

  async header(path: string, name: string, lines: readonly string[] = []): Promise<string | undefined> {
    return new RegExp(`^${name}: (.*)$`, 'im').exec((await this.get(path, lines)).head)?.[1];
  }

  async close(): Promise<void> {
    await this.#cluster?.close();
    rmSync(this.path, { recursive: true, force: true });
  }
}
