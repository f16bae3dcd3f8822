import { ok } from 'node:assert';
import { Rng } from '../../sim/machine/rng.ts';
import {
  type CanaryChapter,
  type DeployChapter,
  drawStory,
  firstBuild,
  type SiteCommand,
  type Story,
  type StorySite,
  type UserKind,
} from './story.ts';

// Plays a story, and checks that each sound version gets through and each broken one is taken back.

/** The figures of docs/deploys.md. They are not imported, so that the product cannot change them unnoticed. */
const manual = { watchMs: 10_000, firstMomentMs: 3_000, errorShare: 0.05, requestsMin: 20, errorsMin: 5 };
/** Balancers report once a second, so a response this close to the edge of a period may count on either side. */
const marginMs = 2_000;
/** Of so many sessions, a share of a half is none or all less than once in a million runs. */
const groupSize = 26;
const turnMs = 100;
const commandMsMax = 240_000;

interface StoryUser {
  readonly kind: UserKind;
  readonly cookies: Map<string, string>;
}

interface Click {
  readonly kind: UserKind;
  readonly atMs: number;
  readonly status: number;
  readonly build: number;
}

/** What was seen of one deploy. */
interface DeployCourse {
  readonly failure: string | null;
  readonly clicks: readonly Click[];
  /** When the first users have moved, and when the watch that the manual promises has ended. */
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Throws at the first broken promise. Returns how each deploy has ended. */
export async function playStory(seed: number, open: (story: Story) => Promise<StorySite>): Promise<readonly string[]> {
  const story = drawStory(seed);
  const player = new StoryPlayer(story, await open(story), new Rng(seed, 1));
  const outcomes: string[] = [];
  for (const chapter of story.chapters) {
    try {
      await player.addUsers();
      outcomes.push(await (chapter.kind === 'deploy' ? player.deploy(chapter) : player.canary(chapter)));
    } catch (cause) {
      const where = `seed ${seed}, build ${chapter.build.id} of ${JSON.stringify(story)}`;
      throw new Error(`${Object(cause).message} (${where})`, { cause });
    }
    // The manual lets this version stay, and the next chapter needs a sound one.
    if (outcomes.at(-1) === 'below the thresholds') break;
  }
  return outcomes;
}

class StoryPlayer {
  readonly #story: Story;
  readonly #site: StorySite;
  readonly #rng: Rng;
  /** The users of one group have the same kind and age. */
  readonly #groups: (readonly StoryUser[])[] = [];
  #mainBuild = firstBuild.id;
  #hasCanary = false;

  constructor(story: Story, site: StorySite, rng: Rng) {
    this.#story = story;
    this.#site = site;
    this.#rng = rng;
  }

  async addUsers(): Promise<void> {
    for (const kind of this.#story.kinds) {
      const group = Array.from({ length: groupSize }, () => ({ kind, cookies: new Map() }));
      this.#groups.push(group);
      await this.#visit(group);
    }
  }

  async canary(chapter: CanaryChapter): Promise<string> {
    this.#hasCanary ||= chapter.stays;
    await this.#complete(chapter);
    if (chapter.share === 0) await this.#expectAtMain(this.#groups.flat(), 'a canary with a share of 0 has users');
    else await this.addUsers();
    const version = (await this.#site.status()).versions.at(-1)?.name ?? '';
    if (!chapter.stays) await this.#complete({ kind: 'recall', version });
    return 'canary';
  }

  async deploy(chapter: DeployChapter): Promise<string> {
    const { build, takeBack } = chapter;
    const course = await this.#follow(chapter);
    const { failure, clicks } = course;
    const isSound = build.failsFor.length === 0;
    if (takeBack !== null) ok(failure?.includes('as requested'), 'a deploy that was taken back does not say so');
    else if (isSound) ok(failure === null, `a sound version has not got through: ${failure}`);
    else if (failure === null) ok(!exceedsThresholds(course, build.id), 'a broken version has stayed');
    const hasFailures = clicks.some(({ status }) => status >= 500);
    ok(isSound ? !hasFailures : hasFailures || failure === null, 'the failed requests do not fit the version');
    ok(
      clicks.every((click) => [this.#mainBuild, build.id].includes(click.build)),
      'a third version has responded',
    );

    const builds = clicks.filter(({ kind }) => kind !== 'session').map((click) => click.build);
    const changes = builds.filter((one, at) => one !== (builds[at - 1] ?? this.#mainBuild)).length;
    ok(changes <= (failure === null ? 1 : 2), 'the users without a session have not changed over in one step');

    if (failure === null) this.#mainBuild = build.id;
    // The others come back later, with the cookies that they have now.
    const returning = this.#groups.flat().filter(() => this.#rng.chance(0.3));
    await this.#expectAtMain(returning, 'users are left at the wrong version');
    if (takeBack !== null) return 'taken back';
    if (failure !== null) return 'rolled back';
    return isSound ? 'deployed' : 'below the thresholds';
  }

  /** Lets users click until the command has ended. After a success they go on for the whole watch, in case it was cut short. */
  async #follow(chapter: DeployChapter): Promise<DeployCourse> {
    const site = this.#site;
    const { build, overMs, takeBack } = chapter;
    const hasSessions = this.#story.kinds.includes('session');
    const watchMs = hasSessions ? Math.min(overMs, manual.watchMs) : overMs;
    const oldVersion = (await site.status()).versions[0]?.name;
    const command = this.#begin(chapter);
    const clicks: Click[] = [];
    let [fromMs, untilMs, clickAtMs] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY, site.nowMs];
    let needsCount = build.failsFor.length === 0;
    for (; command.isRunning() || (command.failure === null && site.nowMs < untilMs); await site.pass(turnMs)) {
      const { rollout } = await site.status();
      const moved = rollout !== null && rollout.from === oldVersion ? rollout.moved : command.isRunning() ? 0 : 100;
      ok(hasSessions || moved % 100 === 0, 'an app without sessions is deployed in steps');
      if (moved > 0) fromMs = Math.min(fromMs, site.nowMs);
      if (moved === 100) untilMs = Math.min(untilMs, site.nowMs + watchMs);
      if (site.nowMs >= clickAtMs) {
        clickAtMs = site.nowMs + this.#story.clickMs;
        clicks.push(...(await this.#click()));
      }
      if (needsCount && moved >= 55 && moved < 100) {
        needsCount = false;
        await this.#expectPartlyMoved(build.id);
      }
      if (takeBack !== null && rollout !== null && moved >= takeBack.atPercent)
        await this.#complete({ kind: takeBack.by, version: rollout.to });
    }
    return { failure: command.failure, clicks, fromMs, untilMs };
  }

  async #expectPartlyMoved(build: number): Promise<void> {
    for (const group of this.#groups.filter(([first]) => first?.kind === 'session')) {
      const moved = (await this.#visit(group)).filter((one) => one === build).length;
      const isHalfway = (await this.#site.status()).rollout?.moved === 55;
      ok(moved > 0 && (moved < groupSize || !isHalfway), 'the sessions of one age do not move in steps');
    }
  }

  async #expectAtMain(users: readonly StoryUser[], otherwise: string): Promise<void> {
    ok(
      (await this.#visit(users)).every((build) => build === this.#mainBuild),
      otherwise,
    );
  }

  /** One user loads a page during a deploy. */
  async #click(): Promise<readonly Click[]> {
    const { assets } = this.#story;
    const user = this.#rng.pick(this.#rng.pick(this.#groups));
    const before = user.cookies.get('limpet-version');
    const page = await this.#get(user, `/${user.kind}`);
    ok(this.#hasCanary || user.cookies.get('limpet-version') === before, 'a plain deploy sets limpet-version');
    if (assets.length === 0 || this.#rng.chance(0.5)) return [page];
    // A missing asset may have been looked up in the other version.
    return [page, { ...(await this.#get(user, this.#rng.pick(assets))), build: page.build }];
  }

  /** The build that each user sees. */
  async #visit(users: readonly StoryUser[]): Promise<readonly number[]> {
    const builds: number[] = [];
    for (const user of users) builds.push((await this.#get(user, `/${user.kind}`)).build);
    return builds;
  }

  async #get({ kind, cookies }: StoryUser, path: string): Promise<Click> {
    const { status, build, setCookies } = await this.#site.get(path, [...cookies.values()].join('; '));
    for (const [pair = ''] of setCookies.map((line) => line.split(';')))
      if (kind !== 'no-cookies') cookies.set(pair.slice(0, pair.indexOf('=')), pair);
    return { kind, atMs: this.#site.nowMs, status, build };
  }

  #begin(command: SiteCommand): { readonly failure: string | null; isRunning(): boolean } {
    const site = this.#site;
    const beganMs = site.nowMs;
    let result: string | null | undefined;
    void site
      .run(command)
      .catch(String)
      .then((failure) => {
        result = failure;
      });
    return {
      get failure() {
        return result ?? null;
      },
      isRunning() {
        ok(site.nowMs - beganMs < commandMsMax, `${command.kind} does not end`);
        return result === undefined;
      },
    };
  }

  async #complete(command: SiteCommand): Promise<void> {
    const running = this.#begin(command);
    while (running.isRunning()) await this.#site.pass(turnMs);
    ok(running.failure === null, `${command.kind} has failed: ${running.failure}`);
  }
}

/** Whether the manual demands a rollback, however the responses at the edges are counted. */
function exceedsThresholds({ clicks, fromMs, untilMs }: DeployCourse, build: number): boolean {
  const own = clicks.filter((click) => click.build === build);
  const between = (from: number, until: number) => own.filter(({ atMs }) => atMs >= from && atMs < until);
  const errorsIn = (some: readonly Click[]): number => some.filter(({ status }) => status >= 500).length;
  const lastMs = untilMs - marginMs;
  const judged = between(fromMs + manual.firstMomentMs + marginMs, lastMs);
  const failsAll = errorsIn(between(0, lastMs)) > 0 && own.every(({ status }) => status >= 400);
  const failsOverall = errorsIn(judged) >= manual.errorsMin && errorsIn(judged) > manual.errorShare * own.length;
  const recent = judged.filter(({ atMs }) => atMs >= lastMs - manual.watchMs + marginMs);
  const recentMax = between(lastMs - manual.watchMs - marginMs, untilMs).length;
  const failsRecently = recent.length >= manual.requestsMin && errorsIn(recent) > manual.errorShare * recentMax;
  return failsAll || failsOverall || failsRecently;
}
