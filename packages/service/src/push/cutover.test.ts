import {
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  realpathSync,
  renameSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { besideRelease, recordMade } from '../releases/release-record.ts';
import { Cutover } from './cutover.ts';

const paths = ['db.json', 'users.json'] as const;

/** A site with two shared files, which the app saves by renaming a new file over the release's link. */
class SiteModel {
  readonly #folder: string;
  readonly #releases: string[] = [];
  readonly newest = new Map<string, string>(paths.map((path) => [path, 'first']));
  #live: string | null = null;
  #seconds = 2_000;

  constructor(folder: string) {
    this.#folder = folder;
    mkdirSync(join(folder, 'shared'));
    writeFileSync(join(folder, 'shared.txt'), `${paths.join('\n')}\n`);
    for (const path of paths) this.#write(join(folder, 'shared', path), 'first');
    this.push();
  }

  #write(file: string, text: string): void {
    writeFileSync(`${file}.draft`, text);
    this.#seconds += 1;
    utimesSync(`${file}.draft`, this.#seconds, this.#seconds);
    renameSync(`${file}.draft`, file);
  }

  get seen(): ReadonlyMap<string, string> {
    return new Map(paths.map((path) => [path, readFileSync(join(this.#live ?? '', path), 'utf8')]));
  }

  save(path: string): void {
    this.newest.set(path, `saved at ${this.#seconds}`);
    this.#write(join(this.#live ?? '', path), `saved at ${this.#seconds}`);
  }

  push(): void {
    const release = join(this.#folder, 'releases', String(100 + this.#releases.length));
    mkdirSync(release, { recursive: true });
    const cutover = new Cutover(release, this.#live);
    for (const path of paths) symlinkSync(cutover.targetOf(path), join(release, path));
    recordMade(release);
    utimesSync(besideRelease('made', release), 1_000, 1_000);
    cutover.complete();
    this.#releases.push(release);
    this.#live = release;
  }

  /** `during` runs while the withdrawn release still serves. `killed`: the command ends right after the switch. */
  rollBack(index: number, end: 'done' | 'killed' | 'refused', during = (): void => {}): void {
    const release = this.#releases[index % this.#releases.length] ?? '';
    if (release === this.#live) return;
    const cutover = new Cutover(release, this.#live);
    cutover.relink();
    during();
    if (end !== 'refused') this.#live = release;
    if (end === 'done') cutover.complete();
  }
}

type Step = (site: SiteModel) => void;

const named = (name: string, step: Step): Step => Object.assign(step, { toString: () => name });
const [path, index] = [fc.constantFrom(...paths), fc.nat(5)];
const saves = path.map((one) => named(`save ${one}`, (site) => site.save(one)));
const pushes = fc.constant(named('push', (site) => site.push()));

async function checkSteps(rollbacks: fc.Arbitrary<Step>): Promise<void> {
  const property = fc.property(
    fc.array(fc.oneof(saves, pushes, rollbacks, rollbacks), { minLength: 12, maxLength: 20 }),
    (steps) => {
      using folder = mkdtempDisposableSync(join(tmpdir(), 'limpet-cutover-'));
      const site = new SiteModel(realpathSync(folder.path));
      for (const step of steps) {
        step(site);
        expect(site.seen).toEqual(site.newest);
      }
    },
  );
  await fc.assert(property, { numRuns: Number(process.env.LIMPET_FUZZ_CASES ?? 12) });
}

test('the live release has the newest shared files after any pushes and rollbacks, even refused and killed ones', async () => {
  const end = fc.constantFrom('done', 'killed', 'refused');
  await checkSteps(
    fc.tuple(index, end).map(([to, how]) => named(`to ${to}, ${how}`, (site) => site.rollBack(to, how))),
  );
});

test('a rollback passes on what the withdrawn release saves while it ends', async () => {
  const rollBack = ([to, one]: [number, string]): Step =>
    named(`to ${to}, saving ${one}`, (site) => site.rollBack(to, 'done', () => site.save(one)));
  await checkSteps(fc.tuple(index, path).map(rollBack));
});
