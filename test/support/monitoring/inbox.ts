import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type SpawnedCluster, temporaryFolder } from '../cluster.ts';
import { waitUntil } from '../wait-until.ts';

/** Takes notifications in a file. The command finds that file only through a variable, as it would a secret. */
export class Inbox {
  static readonly command = 'printf "%s|%s|%s|%s\\0" "$LIMPET_EVENT" "$(id -u)" "$LIMPET_SUBJECT" "$(cat)" >>"$INBOX"';
  readonly file: string;
  readonly envFile: string;
  readonly flags: readonly string[];

  constructor(command = Inbox.command) {
    const folder = temporaryFolder();
    this.file = join(folder, 'inbox');
    this.envFile = join(folder, 'env');
    this.flags = ['--env-file', this.envFile, '--notify', command];
    writeFileSync(this.envFile, `INBOX=${this.file}\n`);
    writeFileSync(this.file, '');
    // Root's command runs as another user.
    chmodSync(folder, 0o777);
    chmodSync(this.file, 0o666);
  }

  get messages() {
    const records = readFileSync(this.file, 'utf8').split('\0').slice(0, -1);
    return records.map((record) => {
      const [event = '', uid, subject = '', text = ''] = record.split('|');
      return { event, uid: Number(uid), subject, text };
    });
  }

  /** Resolves with the text of the first message of this event. */
  async receive(event: string, timeout?: number): Promise<string> {
    const find = () => this.messages.find((one) => one.event === event)?.text ?? '';
    return await waitUntil(find, { what: `the notification ${event}`, every: 100, ...(timeout && { timeout }) });
  }

  /** The events of all messages, when none is on its way. */
  async events(cluster: Pick<SpawnedCluster, 'runDir'>): Promise<readonly string[]> {
    await waitUntil(() => ledgerOf(cluster).outbox.length === 0, { what: 'an empty outbox' });
    return this.messages.map(({ event }) => event);
  }
}

export const ledgerOf = ({
  runDir,
}: Pick<SpawnedCluster, 'runDir'>): { topics: { count: number }[]; outbox: unknown[] } =>
  JSON.parse(readFileSync(join(runDir, 'notifications.json'), 'utf8'));
