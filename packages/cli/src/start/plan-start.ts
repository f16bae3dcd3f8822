import { existsSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { balancerEntry } from '@limpet/balancer/entry';
import type { AppCommand } from '@limpet/cli-base/app/app-command';
import { packageFiles } from '@limpet/cli-base/package-files';
import {
  type AppOptions,
  buildConfig,
  type Config,
  planPools,
  type ResolvedOptions,
  readEnvFiles,
  readErrorPages,
  type Settings,
  type StaticPlan,
  tlsPairs,
} from '@limpet/config';
import { LimpetError } from '@limpet/core';
import { preloadEntry } from '@limpet/worker/entry';
import { chooseInstallation, ownInstallation } from './installation.ts';

export interface StartRequest {
  readonly settings: Settings;
  readonly origins: ResolvedOptions['origins'];
  /** Null if the cluster has only pools. */
  readonly app: (AppCommand & Pick<AppOptions, 'releaseConfig' | 'bare'>) | null;
  /** Variables for the app, besides those of this process. */
  readonly env: Readonly<Record<string, string>>;
  readonly staticPlan?: StaticPlan | undefined;
}

interface StartContext {
  /** The app's working directory, unless its command has one. */
  readonly folder: string;
  readonly drillEndpoint: string | null;
  readonly passedSockets?: number;
}

export interface StartPlanner {
  /** One line for the operator when the workers run another version than this one. */
  readonly notice: string | null;
  plan(wanted: StartRequest): Config;
}

/**
 * Chooses the workers' installation, and returns the planner for the start and each reload. Rejects with a LimpetError if the store's
 * client is missing or the app's installation is incompatible.
 */
export async function openPlanner({ settings, app }: StartRequest, start: StartContext): Promise<StartPlanner> {
  await assertStoreClient(settings);
  const copy =
    app === null || settings.asIs ? { preload: null, notice: null } : chooseInstallation(app.file, ownInstallation());
  const preload = copy.preload === null ? preloadEntry : pathToFileURL(copy.preload);
  return {
    notice: copy.notice,
    plan: (wanted) => {
      assertErrorPages(wanted.settings);
      return buildConfig(wanted, {
        app: wanted.app && {
          ...wanted.app,
          env: { ...wanted.env, ...wanted.app.env },
          cwd: wanted.app.cwd ?? start.folder,
          preload,
        },
        staticPlan: wanted.staticPlan,
        balancerEntry,
        dashboard: pathToFileURL(packageFiles.dashboard),
        drillEndpoint: start.drillEndpoint,
        passedSockets: start.passedSockets,
      });
    },
  };
}

function assertErrorPages({ errorPages }: Settings): void {
  if (errorPages !== null) readErrorPages(errorPages);
}

async function assertStoreClient({ store }: Settings): Promise<void> {
  if (typeof store !== 'object') return;
  const { loadStores } = await import('@limpet/session');
  (await loadStores()).assertStore(store);
}

/** A variable that is set is never replaced, as with `node --env-file`. */
export const withoutKnown = (
  variables: Readonly<Record<string, string>>,
  environment: Readonly<Record<string, string | undefined>>,
): Readonly<Record<string, string>> =>
  Object.fromEntries(Object.entries(variables).filter(([name]) => environment[name] === undefined));

/** Limpet needs signals and inherited sockets, so this throws LIMPET_WINDOWS on Windows. */
export function assertPlatform(platform: NodeJS.Platform): void {
  if (platform === 'win32') throw new LimpetError('LIMPET_WINDOWS');
}

/** Options that name files. */
const fileOptions = ['secretFile', 'tlsCert', 'tlsKey', 'upstreamCa', 'envFile'] as const;

/** Checks the files and packages that the settings name, without starting anything. Each problem says where its option was set. */
export async function findStartProblems({ settings, placeOf }: ResolvedOptions): Promise<readonly string[]> {
  const { findFileErrors } = await import('@limpet/supervisor');
  const { runDir, secretFile, envFile, store } = settings;
  const errors = [
    ...findFileErrors({ runDir, secretFile, tls: tlsPairs(settings), pools: planPools(settings) }),
    ...(await Promise.all(envFile.map((file) => errorOf(() => readEnvFiles([file]))))).flat(),
    ...(await errorOf(() => assertStoreClient(settings))),
    ...(await errorOf(async () => assertErrorPages(settings))),
  ];
  const located = errors.map(({ detail: { file }, message }) => {
    const option = fileOptions.find((name) => [settings[name]].flat().some((one) => one === file));
    const place = option === undefined ? null : placeOf(option);
    return place === null ? message : `${place}: ${message}`;
  });
  const isMissing = typeof store === 'object' && store.place.kind === 'module' && !existsSync(store.place.file);
  return isMissing ? [...located, `${placeOf('store')}: there is no module ${store.place.file}`] : located;
}

async function errorOf(check: () => Promise<unknown>): Promise<readonly LimpetError[]> {
  try {
    await check();
    return [];
  } catch (error) {
    if (error instanceof LimpetError) return [error];
    throw error;
  }
}
