import { existsSync, readFileSync } from 'node:fs';
import { knownFlags } from '@limpet/cli-base/line/command';
import { errorTable } from '@limpet/core';
import { commands, exitCodeOf } from '../../../packages/cli/src/cli.ts';
import { environmentOf, flagOf, optionNames, options } from '../../../packages/config/src/options/options.ts';
import { formatSamples, metrics, typeOf } from '../../../packages/supervisor/src/cluster/admin/prometheus.ts';
import { routes } from '../../../packages/supervisor/src/cluster/admin/routes.ts';
import { everything } from '../../support/metrics-table.ts';
import { DeclaredTypes } from './declared-types.ts';

const readJson = (path: string) => JSON.parse(readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8'));

function describeCommands(): readonly string[] {
  return commands.flatMap((command) => {
    const [least, most] = command.words;
    return [
      ...[0, 1, 2, 3]
        .filter((count) => count >= least && count <= most)
        .map((count) => `${command.name}: takes ${count} arguments`),
      ...[...knownFlags(command)].map(([flag, kind]) => `${command.name} ${flag}: ${kind}`),
      // A flag of one command has its default only in its help.
      ...command.flags.flatMap(({ flag, means }) => {
        const stated = /Default: ([^.,]+)|(\w+) \(default\)/.exec(means);
        return stated === null ? [] : [`${command.name} ${flag} = ${stated.slice(1).join('')}`];
      }),
    ];
  });
}

const describeOptions = (): readonly string[] =>
  optionNames.map((name) => `${flagOf(name)} ${environmentOf(name)} = ${options[name].byDefault ?? '(unset)'}`);

/** One line for each form that a key of the configuration file may have. */
function describeSchema(path: string, schema: Record<string, unknown>): readonly string[] {
  const {
    description,
    title,
    $schema,
    properties,
    additionalProperties,
    items,
    anyOf,
    enum: values,
    ...rules
  } = schema;
  const inner = (step: string, one: unknown) =>
    typeof one === 'object' ? describeSchema(path + step, Object(one)) : [];
  return [
    ...Object.entries(properties ?? {}).flatMap(([key, one]) => inner(`.${key}`, one)),
    ...inner('.*', additionalProperties),
    ...inner('[]', items),
    ...[anyOf].flat().flatMap((one) => inner('', one)),
    ...[values ?? []].flat().map((value) => `${path}: ${JSON.stringify(value)}`),
    ...(Object.keys(rules).length > 0 ? [`${path}: ${JSON.stringify(rules)}`] : []),
  ];
}

function describeMetrics(): readonly string[] {
  return Object.entries(metrics).flatMap(([name, metric]) => {
    const samples = formatSamples(name, metric, everything);
    if (samples.length === 0) throw new Error(`${name} yields no sample, so its labels cannot be recorded`);
    const series = samples.map((line) => line.replace(/ \S+$/, '').replace(/(?<!\ble)="1"/g, ''));
    return [`${name} ${typeOf(name, metric)}`, ...series];
  });
}

const describeErrors = (): readonly string[] =>
  Object.entries(errorTable).flatMap(([code, { status, retryable }]) => [
    `${code}: exit code ${exitCodeOf(code as keyof typeof errorTable)}`,
    `${code}: ${status === null ? 'no status' : `status ${status}`}, ${retryable ? 'retryable' : 'final'}`,
  ]);

/** The types of `limpet/cluster` repeat the records of the options, the status and the events, so only their names are recorded. */
const shortenClusterLine = (line: string): string =>
  /^limpet\/cluster (?:RunningCluster \(type\)\.\w+|\w+(?: \(type\))?)/.exec(line)?.[0] ?? line;

/** What the built code offers to its users, by the name of its file in `recorded/`. */
export function describeSurface(): ReadonlyMap<string, readonly string[]> {
  const types = new DeclaredTypes();
  const entries = Object.entries<{ readonly types?: string }>(readJson('package.json').exports);
  const declarations = entries.flatMap(([entry, { types }]) => (types ? [[`limpet${entry.slice(1)}`, types]] : []));
  const supervisor = 'packages/supervisor/dist/index.d.ts';
  const parts = {
    exports: types.describeExports(Object.fromEntries(declarations)).map(shortenClusterLine),
    commands: describeCommands(),
    options: describeOptions(),
    configuration: describeSchema('', readJson('packages/limpet/config.schema.json')),
    routes: routes.map(
      ({ method, path, code, needsToken }) => `${method} ${path}: ${code}${needsToken ? ', token' : ''}`,
    ),
    status: types.describeType(supervisor, 'Status'),
    metrics: describeMetrics(),
    'log-events': [
      ...types.describeType(supervisor, 'ClusterEvent'),
      ...types.describeType('packages/cli/dist/output/cluster-log.d.ts', 'StartFacts', '{ready}'),
    ],
    'access-log': types.describeType('packages/balancer/dist/telemetry/access-log.d.ts', 'AccessLogEntry'),
    errors: describeErrors(),
    'exit-codes': types.describeType('packages/cli-base/dist/line/command.d.ts', 'ExitCode', 'exit code'),
  };
  types.close();
  return new Map(Object.entries(parts).map(([name, lines]) => [name, [...new Set(lines)].sort()]));
}

export const recordOf = (name: string): URL => new URL(`recorded/${name}.txt`, import.meta.url);

export function readRecord(name: string): readonly string[] {
  return existsSync(recordOf(name)) ? readFileSync(recordOf(name), 'utf8').split(/\r?\n/).filter(Boolean) : [];
}

export function linesNotIn(lines: readonly string[], others: readonly string[]): readonly string[] {
  const known = new Set(others);
  return lines.filter((line) => !known.has(line));
}
