import { type Invocation, usageError } from '@limpet/cli-base/line/command';

/*
 * Which of the app's variables a build gets. A variable that is set wins over an env file, so with the live DATABASE_URL, the tests that a
 * build runs would work on the live database.
 */

/** The value of `--build-env` that stands for all variables. */
const everything = 'all';

/** Frameworks write these into the files that visitors get. */
const publicPattern = /^(?:VITE|NEXT_PUBLIC|NUXT_PUBLIC|PUBLIC|REACT_APP|GATSBY|VUE_APP|HUGO)_/;

/** What tools need to run, and to reach a registry. */
const toolPatterns: readonly RegExp[] = [
  /^(?:PATH|HOME|USER|LOGNAME|SHELL|TZ|LANG|LANGUAGE|LC_\w+|LD_LIBRARY_PATH|JAVA_HOME)$/,
  /^NODE_(?:ENV|OPTIONS|PATH|EXTRA_CA_CERTS|USE_SYSTEM_CA|USE_ENV_PROXY)$/,
  /^(?:SSL_CERT_(?:FILE|DIR)|(?:REQUESTS|CURL)_CA_BUNDLE)$/,
  /^(?:(?:https?|all|no)_proxy|npm_config_\w+)$/i,
];

/** These describe the cluster that serves. A build that starts a server must not try the site's port or run directory. */
const clusterPattern = /^(?:LIMPET_\w+|PORT)$/;

/** The owner has not set these: systemd and the shell have, and each build has its own PWD and TMPDIR. */
const systemPattern =
  /^(?:INVOCATION_ID|SYSTEMD_\w+|MEMORY_PRESSURE_\w+|MANAGERPID\w*|(?:STATE|RUNTIME|CACHE|LOGS|CONFIGURATION|CREDENTIALS)_DIRECTORY|PWD|OLDPWD|SHLVL|TMPDIR|_)$/;

export interface BuildVariables {
  /** For the build script, or the command of `--build`. */
  readonly build: NodeJS.ProcessEnv;
  /** For the step that installs dependencies. */
  readonly install: NodeJS.ProcessEnv;
  /** The names that the owner has set for the app, and that the build does not get. */
  readonly withheld: readonly string[];
  /** The names of `--build-env` that the app does not have. */
  readonly missing: readonly string[];
}

/** The values of `--build-env`, each of which may be a list. Throws LIMPET_USAGE. */
export function readBuildEnv({ flags }: Pick<Invocation, 'flags'>): readonly string[] {
  const names = (flags.get('--build-env') ?? []).flatMap((list) => list.split(',')).map((name) => name.trim());
  // The message leaves the value out, because it may be NAME=secret.
  if (names.some((name) => !/^[A-Za-z_]\w*$/.test(name)))
    throw usageError(
      `--build-env takes the name of one of the app's variables, or ${everything}. Put the value into the file of --env-file`,
    );
  return [...new Set(names)];
}

export const namesVariable = (buildEnv: readonly string[]): boolean => buildEnv.some((name) => name !== everything);

/** `own` has the variables of the hook, which every step gets anyway. */
export function chooseBuildVariables(
  app: NodeJS.ProcessEnv,
  buildEnv: readonly string[],
  own: NodeJS.ProcessEnv,
): BuildVariables {
  const names = Object.keys(app).filter((name) => app[name] !== undefined);
  const named = buildEnv.filter((name) => name !== everything);
  const isPassed = (name: string): boolean =>
    named.includes(name) ||
    (buildEnv.includes(everything)
      ? !clusterPattern.test(name)
      : [publicPattern, ...toolPatterns].some((pattern) => pattern.test(name)));
  const pick = (chosen: readonly string[]): NodeJS.ProcessEnv =>
    Object.fromEntries(chosen.map((name) => [name, app[name]]));
  return {
    build: pick(names.filter(isPassed)),
    install: pick(names.filter((name) => named.includes(name))),
    withheld: names
      .filter((name) => !isPassed(name) && own[name] !== app[name])
      .filter((name) => !clusterPattern.test(name) && !systemPattern.test(name))
      .sort(),
    missing: named.filter((name) => !names.includes(name) && own[name] === undefined),
  };
}
