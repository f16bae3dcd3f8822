import { levelFieldOf, parseBalancerLogLine, parseJsonLine, parseLevel } from '@limpet/cli-base/terminal/log-entries';
import { withTypedCommands } from '@limpet/cli-base/terminal/typed-commands';
import { attempt, printable } from '@limpet/core';
import pino from 'pino';
import { type ClusterLog, levelOf, readyLines, type StartFacts } from './cluster-log.ts';
import { explainNodes, explainUnservedPort, type NodeNoteFacts } from './format-banner.ts';
import {
  formatDeath,
  formatDifferences,
  formatPersistence,
  formatReason,
  formatReattachment,
  formatReload,
} from './format-events.ts';
import type { LineWriter } from './line-writer.ts';

/** One JSON object per line, without control characters. With `hasTime` false, the caller gives each line its time. */
export function createJsonLogger(destination: pino.DestinationStream, hasTime = true): pino.Logger {
  const options: pino.LoggerOptions = {
    base: null,
    // Events and the balancers' lines are filtered by --log-level before they get here.
    level: 'debug',
    timestamp: hasTime && pino.stdTimeFunctions.isoTime,
    formatters: { level: (level) => ({ level }) },
    hooks: { streamWrite: (line) => `${printable(line.slice(0, -1))}\n` },
  };
  return pino(options, destination);
}

/** `JSON.stringify` throws for a value that is nested more deeply than the stack allows, although `JSON.parse` has read it. */
const formatJson = (value: object, fallback: object): string =>
  attempt(() => JSON.stringify(value), JSON.stringify(fallback));

export function openJsonLog(writer: LineWriter, facts: StartFacts & NodeNoteFacts): ClusterLog {
  const log = createJsonLogger(writer);
  writer.onDropped = (message) => log.warn(message);
  // Not through pino, which would interpret some of the app's fields, such as `err`.
  const writeAppLine = (node: string, line: string): void => {
    const json = parseJsonLine(line) ?? {};
    const own = { level: parseLevel(levelFieldOf(json)), time: new Date().toISOString(), node, msg: line };
    // Programs recognise Limpet's own lines by `event`, and read the app's whole line from `msg`.
    writer.write(`${printable(formatJson({ ...own, ...json, ...own, event: undefined }, own))}\n`);
  };
  return {
    event(event) {
      const { kind, ...fields } = event;
      const level = levelOf(event);
      if (event.kind === 'output') {
        const own = parseBalancerLogLine(event.node, event.line);
        if (own !== null) return log[own.level]({ node: event.node, ...own.fields }, own.text);
        return writeAppLine(event.node, event.line);
      }
      if (event.kind === 'death' || event.kind === 'died') {
        return log[level]({ event: kind, ...event.report }, formatDeath(event.report));
      }
      if (event.kind === 'adopted') {
        const said = [formatReattachment(event), ...formatDifferences(event.differences)];
        return log[level]({ event: kind, ...fields }, said.join('\n'));
      }
      if (event.kind === 'reloaded') {
        return log.info({ event: kind, ...fields }, formatReload(event.differences).join('\n'));
      }
      if (event.kind === 'ready') {
        const { tries, portVariable, concurrencyVariable, isFirstStart, ...known } = facts;
        const [head] = readyLines(facts, event);
        const unserved = explainUnservedPort({ ...facts, ...event });
        if (unserved !== null) log.info(unserved);
        for (const note of explainNodes({ ...facts, ...event, nodes: event.wanted })) log.info(note);
        return log.info({ event: kind, ...known, ...fields }, `${head} · ready`);
      }
      const text = 'message' in event ? event.message : (formatPersistence(event) ?? kind);
      const reason = 'reason' in event ? { reason: formatReason(event) } : {};
      log[level]({ event: kind, ...fields, ...reason }, text);
    },
    info: (message) => log.info(message),
    fail: (error) => log.fatal({ code: error.code }, withTypedCommands(error.message)),
    flush: () => writer.flush(),
  };
}
