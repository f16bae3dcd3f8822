import type { Settings } from './options.ts';

const noSessions = "Limpet keeps none of the command's sessions";

/** The options that need Limpet inside the app, each with its flag and the cause. */
const needsInside: readonly (readonly [keyof Settings, string, string])[] = [
  ['idle', '--idle', noSessions],
  ['absolute', '--absolute', noSessions],
  ['idempotencyTtl', '--idempotency-ttl', noSessions],
  ['sessionHeader', '--session-header', noSessions],
];

/** Finds the settings that cannot hold for a command into which Limpet loads nothing. */
export function findAsIsConflicts(settings: Settings, origins: Readonly<Record<string, string>>): readonly string[] {
  if (!settings.asIs) return [];
  const { adoptSessions, store, hangTimeout, inspect, nodeArgs, waitReady, allMachines, watch } = settings;
  const given = needsInside.filter(([name]) => origins[name] !== 'default').map(([, flag, cause]) => [flag, cause]);
  const refused = [
    ...given,
    adoptSessions === 'on' && ['--adopt-sessions on', noSessions],
    store !== 'buddy' && ['--store', noSessions],
    allMachines && ['--all-machines', 'the command cannot send messages through Limpet'],
    hangTimeout > 0 &&
      origins.hangTimeout !== 'default' && ['--hang-timeout', 'Limpet cannot see that the command hangs'],
    inspect && ['--inspect', 'Limpet does not start Node. Put that flag in the command'],
    nodeArgs.length > 0 && ['--node-args', 'Limpet does not start Node. Put those flags in the command'],
    waitReady && ['--wait-ready', 'the command has no process.send. Use --ready-path'],
    watch && ['--watch', "Limpet cannot see which files the command loads. Use the command's own watch mode"],
  ].filter((one) => one !== false);
  return [
    ...refused.map(([flag, cause]) => `${flag} needs Limpet inside the app, and with --as-is ${cause}`),
    ...findFixedPortConflicts(settings),
  ];
}

function findFixedPortConflicts({
  appPort,
  nodes,
  keepOld,
  port,
  adminPort,
  redirectPort,
}: Settings): readonly string[] {
  if (appPort === null) return [];
  const ports = Object.entries({ '--port': port, '--admin-port': adminPort, '--redirect-port': redirectPort });
  const second = nodes > 1 ? `--nodes ${nodes}` : keepOld > 0 ? '--keep-old' : null;
  return [
    ...ports
      .filter(([, number]) => number === appPort)
      .map(([flag]) => `--app-port and ${flag} are both ${appPort}: the command and Limpet each need their own`),
    ...(second === null ? [] : [explainFixedPort(appPort, second)]),
  ];
}

/** Why `cause`, which would start a second process of the command, is refused. */
export const explainFixedPort = (port: number, cause: string): string =>
  `${cause} needs a second process, and only one can listen on --app-port ${port}: have the command listen on $PORT, and leave --app-port out`;
