import type { JudgedStatus } from '@limpet/core';
import { Rng } from '../../sim/machine/rng.ts';

/** Each kind of user has a page of this name. */
export type UserKind = 'session' | 'cookies-only' | 'no-cookies';

/** The code of one version. */
export interface Build {
  readonly id: number;
  /** Their pages respond with 500. A sound build has none, and a dead one has all. */
  readonly failsFor: readonly UserKind[];
}

export interface DeployChapter {
  readonly kind: 'deploy';
  readonly build: Build;
  readonly overMs: number;
  /** The command with which the operator takes the deploy back, when so many percent have moved. */
  readonly takeBack: { readonly by: 'rollback' | 'recall'; readonly atPercent: number } | null;
}

export interface CanaryChapter {
  readonly kind: 'canary';
  readonly build: Build;
  readonly share: number;
  /** It runs beside all later deploys. */
  readonly stays: boolean;
}

/** The life of one site. */
export interface Story {
  readonly kinds: readonly UserKind[];
  /** The time between two clicks. */
  readonly clickMs: number;
  /** Half of the clicks also ask for one of these. The site has a style, and no favicon. */
  readonly assets: readonly string[];
  readonly chapters: readonly (DeployChapter | CanaryChapter)[];
}

export const firstBuild: Build = { id: 0, failsFor: [] };

export function drawStory(seed: number): Story {
  const rng = new Rng(seed, 0);
  const kinds: readonly UserKind[] = [...(rng.chance(0.6) ? (['session'] as const) : []), 'cookies-only', 'no-cookies'];
  const drawDeploy = (id: number): DeployChapter => {
    const failsFor = rng.pick([[], [], kinds, [rng.pick(kinds)]]);
    const isSound = failsFor.length === 0;
    // With `--over 0s` nothing is watched.
    const overMs = rng.pick(isSound ? [0, 4_000, 30_000] : [12_000, 30_000]);
    const takeBack = { by: rng.pick(['rollback', 'recall'] as const), atPercent: rng.pick([20, 100]) };
    const isTakenBack = isSound && overMs === 30_000 && rng.chance(0.6);
    return { kind: 'deploy', build: { id, failsFor }, overMs, takeBack: isTakenBack ? takeBack : null };
  };
  const drawCanary = (id: number): CanaryChapter => {
    const share = rng.pick([0, 0, 50]);
    return { kind: 'canary', build: { id, failsFor: [] }, share, stays: share === 0 && rng.chance(0.5) };
  };
  return {
    kinds,
    clickMs: rng.pick([100, 1_000, 4_000]),
    assets: rng.pick([[], ['/favicon.ico'], ['/favicon.ico', '/style.css']]),
    chapters: Array.from({ length: 2 + rng.int(4) }, (_, at) => (rng.chance(0.7) ? drawDeploy : drawCanary)(at + 1)),
  };
}

/** The app of a build: the status of each path that it knows. */
export const routesOf = ({ kinds }: Pick<Story, 'kinds'>, { failsFor }: Build): Readonly<Record<string, number>> => ({
  '/style.css': 200,
  ...Object.fromEntries(kinds.map((kind) => [`/${kind}`, failsFor.includes(kind) ? 500 : 200])),
});

export type SiteCommand =
  DeployChapter | CanaryChapter | { readonly kind: 'rollback' | 'recall'; readonly version: string };

export interface SiteResponse {
  readonly status: number;
  /** The id of the build that has responded. */
  readonly build: number;
  readonly setCookies: readonly string[];
}

/** Where a story is played: on a model, or on a real cluster. */
export interface StorySite {
  readonly nowMs: number;
  pass(ms: number): Promise<void>;
  get(path: string, cookie: string): Promise<SiteResponse>;
  /** Gives the reason if the command fails, and otherwise null. It may end only while time passes. */
  run(command: SiteCommand): Promise<string | null>;
  status(): Promise<Pick<JudgedStatus, 'rollout' | 'versions'>>;
}
