import { fstatSync } from 'node:fs';
import type { LogLevel } from '@limpet/core';

/** systemd's journal takes a line's priority from this prefix, as in sd-daemon(3), and removes it. */
export const priorityPrefixes: Readonly<Record<LogLevel, string>> = {
  debug: '<7>',
  info: '<6>',
  warn: '<4>',
  error: '<3>',
};

/** Whether the descriptor leads to the journal. The variable alone does not show that, because it is inherited past redirections. */
export function isJournal(fd: number, { JOURNAL_STREAM }: Readonly<Record<string, string | undefined>>): boolean {
  if (JOURNAL_STREAM === undefined) return false;
  const { dev, ino } = fstatSync(fd, { bigint: true });
  return JOURNAL_STREAM === `${dev}:${ino}`;
}
