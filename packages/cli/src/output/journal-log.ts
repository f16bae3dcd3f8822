import { priorityPrefixes } from '@limpet/cli-base/terminal/journal';
import { type OutputEntry, parseOutputEntry } from '@limpet/cli-base/terminal/log-entries';
import type { LogLevel } from '@limpet/core';
import { type ClusterLog, levelOf } from './cluster-log.ts';
import type { LineWriter } from './line-writer.ts';

/** An app that is written for the journal begins a line with its priority. */
const ownPriorityPattern = /^<[0-7]>/;

/** Gives each line that `log` writes to `writer` its priority in the journal. The output of a process has the level that `limpet logs` shows. */
export function withPriorities(log: ClusterLog, writer: Pick<LineWriter, 'prefix'>): ClusterLog {
  const lastEntries = new Map<string, OutputEntry>();
  const levelOfOutput = (node: string, line: string): LogLevel => {
    const entry = parseOutputEntry(node, line, 0, lastEntries.get(node) ?? null);
    lastEntries.set(node, entry);
    return entry.level;
  };
  const at = (level: LogLevel): ClusterLog => {
    writer.prefix = priorityPrefixes[level];
    return log;
  };
  return {
    event(event) {
      if (event.kind !== 'output') return at(levelOf(event)).event(event);
      const [own] = ownPriorityPattern.exec(event.line) ?? [];
      if (own === undefined) return at(levelOfOutput(event.node, event.line)).event(event);
      writer.prefix = own;
      log.event({ ...event, line: event.line.slice(own.length) });
    },
    info: (message) => at('info').info(message),
    fail: (error) => at('error').fail(error),
    flush: () => log.flush(),
  };
}
