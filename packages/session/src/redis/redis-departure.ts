import { randomBytes } from 'node:crypto';
import type { RedisApps } from './redis-apps.ts';

/** The field of a session that has its version at the time when the site left Redis. A later write makes it meaningless. */
export const departedField = 'departed';
const noteName = 'departure';

/**
 * A site that goes back to the session log leaves its sessions in Redis, where no sign-out reaches them. So a worker that starts afterwards
 * must not serve them, until the machine with the session log has written them again. A worker that was running already shows that the site
 * has not left Redis, but only one of its machines. It withdraws the departure.
 */
export class RedisDeparture {
  readonly #apps: RedisApps;
  /** The departure that Redis had when this process first asked; empty for none. */
  #atStart: string | null = null;

  constructor(apps: RedisApps) {
    this.#apps = apps;
  }

  async announce(): Promise<void> {
    this.#atStart = randomBytes(9).toString('hex');
    await this.#apps.writeNote(noteName, this.#atStart);
  }

  /** Withdraws a departure that has come after this process's start. */
  async holds(): Promise<boolean> {
    const noted = (await this.#apps.readNote(noteName)) ?? '';
    this.#atStart ??= noted;
    if (noted !== '' && noted !== this.#atStart) await this.#apps.writeNote(noteName, '');
    return noted !== '' && noted === this.#atStart;
  }
}
