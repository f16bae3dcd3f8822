import fs from 'node:fs';
import { appMentions } from '../process/app-modules.ts';

// Saved before `watchFileWrites` wraps them, so that these files do not count as the app's data.
const { readFileSync, renameSync, writeFileSync } = fs;

/** `process.env.PORT`, `env['PORT']`, `const { PORT } = process.env` and `config.get('PORT')`, but not a constant with that name. */
export const readsPort = /env\??\.PORT\b|[([]\s*['"`]PORT['"`]|\bPORT\b[^;}]{0,200}\}\s*=\s*(?:process\.)?env\b/;
const otherPortsMax = 64;

/** What workers of this run directory have seen. */
interface KnownPorts {
  readonly site: number | 'PORT';
  /** The ports of the app's other HTTP servers. */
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
  #readsPort: boolean | undefined;

  constructor(options: SiteChoiceOptions) {
    this.#options = options;
  }

  /** For messages: the port on which the site is expected. */
  get expected(): string {
    const site = this.#options.appPort ?? this.#read()?.site ?? 'PORT';
    return site === 'PORT' ? site : `port ${site}`;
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
    const { file, publicPort, appPort } = this.#options;
    if (file === undefined || appPort != null) return;
    const [site, known] = [sitePort === publicPort ? 'PORT' : sitePort, this.#read()];
    if (known === null && otherPorts.length === 0 && (site === 'PORT' || !this.#readsPort)) return;
    const all = new Set([...(known?.site === site ? known.others : []), ...otherPorts]);
    const text = JSON.stringify({ site, others: [...all].slice(-otherPortsMax) });
    if (text === JSON.stringify(known)) return;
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
      return (site === 'PORT' || Number.isInteger(site)) && Array.isArray(others) ? { site, others } : null;
    } catch {
      return null;
    }
  }
}

export const appReadsPort = (): boolean => appMentions(readsPort);
