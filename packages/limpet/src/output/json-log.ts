import { printable } from '@limpet/core';
import pino from 'pino';
import type { LineWriter } from '../terminal/line-writer.ts';
import { type ClusterLog, levelOf, readyLines, type StartFacts } from './cluster-log.ts';
import {
  formatDeath,
  formatDifferences,
  formatPersistence,
  formatReason,
  formatReload,
  formatTakeover,
} from './format-events.ts';
import { parseBalancerLogLine } from './log-entries.ts';

/** One JSON object per line, without control characters. With `hasTime` false, the caller gives each line its time. */
export function createJsonLogger(destination: pino.DestinationStream, hasTime = true): pino.Logger {
  const options: pino.LoggerOptions = {
    base: null,
    timestamp: hasTime && pino.stdTimeFunctions.isoTime,
    formatters: { level: (level) => ({ level }) },
    hooks: { streamWrite: (line) => `${printable(line.slice(0, -1))}\n` },
  };
  return pino(options, destination);
}

export function openJsonLog(writer: LineWriter, facts: StartFacts): ClusterLog {
  const log = createJsonLogger(writer);
  writer.onDropped = (message) => log.warn(message);
  return {
    event(event) {
      const { kind, ...fields } = event;
      const level = levelOf(event);
      if (event.kind === 'output') {
        const own = parseBalancerLogLine(event.node, event.line);
        return own === null
          ? log.info({ node: event.node }, event.line)
          : log[own.level]({ node: event.node, ...own.fields }, own.text);
      }
      if (event.kind === 'death' || event.kind === 'died') {
        return log[level]({ event: kind, ...event.report }, formatDeath(event.report));
      }
      if (event.kind === 'adopted') {
        const said = [formatTakeover(event), ...formatDifferences(event.differences)];
        return log[level]({ event: kind, ...fields }, said.join('\n'));
      }
      if (event.kind === 'reloaded') {
        return log.info({ event: kind, ...fields }, formatReload(event.differences).join('\n'));
      }
      if (event.kind === 'ready') {
        const { tries, ...known } = facts;
        const [head] = readyLines(facts, event);
        return log.info({ event: kind, ...known, ...fields }, `${head} · ready`);
      }
      const text = 'message' in event ? event.message : (formatPersistence(event) ?? kind);
      const reason = 'reason' in event ? { reason: formatReason(event.reason) } : {};
      log[level]({ event: kind, ...fields, ...reason }, text);
    },
    info: (message) => log.info(message),
    fail: (error) => log.fatal({ code: error.code }, error.message),
    flush: () => writer.flush(),
  };
}
