import type { LogLevel } from '@limpet/core';
import { priorityPrefixes } from '../terminal/journal.ts';
import type { LineWriter } from '../terminal/line-writer.ts';
import { type ClusterLog, levelOf } from './cluster-log.ts';
import { type OutputEntry, parseOutputEntry } from './log-entries.ts';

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
    event: (event) => at(event.kind === 'output' ? levelOfOutput(event.node, event.line) : levelOf(event)).event(event),
    info: (message) => at('info').info(message),
    fail: (error) => at('error').fail(error),
    flush: () => log.flush(),
  };
}
