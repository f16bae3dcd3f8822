import fs from 'node:fs';
import { appMentions } from '../process/app-modules.ts';
import type { ExtraPortAddress } from './extra-ports.ts';

// Saved before `watchFileWrites` wraps them, so that these files do not count as the app's data.
const { readFileSync, renameSync, writeFileSync } = fs;

/** `process.env.PORT`, `env['PORT']`, `const { PORT } = process.env` and `config.get('PORT')`, but not a constant with that name. */
export const readsPort = /env\??\.PORT\b|[([]\s*['"`]PORT['"`]|\bPORT\b[^;}]{0,200}\}\s*=\s*(?:process\.)?env\b/;
const otherPortsMax = 64;
const loopback = /^(?:localhost|(?:::ffff:)?127\.[.0-9]+|::1)$/i;

/** What workers of this run directory have seen. */
interface KnownPorts {
  /** `ambiguous`: see `findAmbiguous`. */
  readonly site: number | 'PORT' | 'ambiguous';
  /** The ports of the app's other HTTP servers. For `ambiguous`, the one on loopback and the other one. */
  readonly others: readonly number[];
}

export interface SiteChoiceOptions {
  /** The public port, which the app finds in PORT. */
  readonly publicPort: number | null;
  /** `--app-port`. */
  readonly appPort?: number | null | undefined;
  /** Where the workers record the app's ports. */
  readonly file?: string | undefined;
  readonly readsPort?: () => boolean;
}

/**
 * What a server on a port is.
 * - `site`: it gets the users' requests, also in place of a server that was chosen before.
 * - `other`: it never does.
 * - `unlikely`: a better server is expected, so it is chosen only after a long wait.
 * - `likely`: it is chosen unless a better one follows at once.
 */
export type ServerRole = 'site' | 'other' | 'unlikely' | 'likely';

/** Decides by its port whether a server of the app is the site. */
export class SiteChoice {
  readonly #options: SiteChoiceOptions;
  /** What was known before this worker has run the app. */
  readonly #former: KnownPorts | null;
  #readsPort: boolean | undefined;

  constructor(options: SiteChoiceOptions) {
    this.#options = options;
    this.#former = this.#read();
  }

  /** For messages: the port on which the site is expected. */
  get expected(): string {
    const site = this.#options.appPort ?? this.#read()?.site ?? 'PORT';
    return typeof site === 'number' ? `port ${site}` : 'PORT';
  }

  isSite(port: number): boolean {
    return port === (this.#options.appPort ?? this.#options.publicPort);
  }

  isOther(port: number): boolean {
    if (this.isSite(port)) return false;
    if (this.#options.appPort != null) return true;
    const known = this.#read();
    return port !== 0 && known?.site === 'PORT' && known.others.includes(port);
  }

  /**
   * A server that the app keeps on loopback may be its site or its admin page, which must not become public. So it is not assumed to be the
   * site if another server takes outside connections, unless it has served this run directory beside others. Returns the two ports, or null.
   * They are recorded, so that the next worker waits for the second before it serves the first. `open`: all HTTP servers.
   */
  findAmbiguous(
    site: ExtraPortAddress,
    open: readonly ExtraPortAddress[],
  ): { readonly local: number; readonly other: number } | null {
    if (this.#options.appPort != null || this.isSite(site.port) || !isLocal(site)) return null;
    if (this.#former?.site === site.port && this.#former.others.length > 0) return null;
    const other = open.find((one) => !isLocal(one) && one.port !== 0 && one.port !== site.port)?.port;
    if (other === undefined) return null;
    this.#write({ site: 'ambiguous', others: [site.port, other] });
    return { local: site.port, other };
  }

  roleOf(port: number): ServerRole {
    if (this.isSite(port)) return 'site';
    if (this.isOther(port)) return 'other';
    const known = this.#read();
    // The app may have changed the variable, as dotenv does with `override`.
    if (known?.site === port || String(port) === process.env.PORT) return 'likely';
    if (known !== null && (known.site === 'PORT' || known.others.includes(port))) return 'unlikely';
    this.#readsPort ??= this.#options.readsPort?.() ?? false;
    return this.#readsPort ? 'unlikely' : 'likely';
  }

  /** Lets later workers make the same choice, in whatever order their servers open. */
  record(sitePort: number, otherPorts: readonly number[]): void {
    const { publicPort, appPort } = this.#options;
    if (appPort != null) return;
    const [site, known] = [sitePort === publicPort ? ('PORT' as const) : sitePort, this.#read()];
    if (known === null && otherPorts.length === 0 && (site === 'PORT' || !this.#readsPort)) return;
    const all = new Set([...(known?.site === site ? known.others : []), ...otherPorts]);
    this.#write({ site, others: [...all].slice(-otherPortsMax) });
  }

  #write(known: KnownPorts): void {
    const { file } = this.#options;
    const text = JSON.stringify(known);
    if (file === undefined || text === JSON.stringify(this.#read())) return;
    try {
      writeFileSync(`${file}.${process.pid}`, text, { mode: 0o600 });
      renameSync(`${file}.${process.pid}`, file);
    } catch {
      // The disk may be full. The next worker then chooses as the first one did.
    }
  }

  #read(): KnownPorts | null {
    try {
      const { site, others } = JSON.parse(readFileSync(this.#options.file ?? '', 'utf8'));
      return (site === 'PORT' || site === 'ambiguous' || Number.isInteger(site)) && Array.isArray(others)
        ? { site, others }
        : null;
    } catch {
      return null;
    }
  }
}

const isLocal = ({ host }: ExtraPortAddress): boolean => loopback.test(host ?? '');

export const appReadsPort = (): boolean => appMentions(readsPort);
