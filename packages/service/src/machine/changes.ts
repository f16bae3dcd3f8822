import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  type Stats,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { attempt, messageOf } from '@limpet/core';
import { keepUser, runProgram } from './machine.ts';

/** Describes the path itself, also if it is a link. Undefined if nothing is there. */
export function statOf(path: string): Stats | undefined {
  try {
    return lstatSync(path);
  } catch (error) {
    if (/^(?:ENOENT|ENOTDIR)$/.test((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

/** The permission bits of the path itself, or 0 if nothing is there. */
export const modeOf = (path: string): number => (statOf(path)?.mode ?? 0) & 0o7777;

/** The path without links. Null if it leads nowhere, or to where this user cannot look. */
export const realOf = (path: string): string | null => attempt(() => realpathSync(path), null);

/** Null if there is no file. A link, such as that of a masked unit, is a person's work, and equals no text. */
export function readPresent(path: string): string | null {
  const stat = statOf(path);
  return stat === undefined ? null : stat.isFile() ? readFileSync(path, 'utf8') : '';
}

/** Replaces the file at once. Its mode does not depend on the umask. */
export function writeWhole(path: string, text: string): void {
  rmSync(`${path}.new`, { force: true });
  writeFileSync(`${path}.new`, text, { flush: true });
  chmodSync(`${path}.new`, text.startsWith('#!') ? 0o755 : 0o644);
  renameSync(`${path}.new`, path);
}

/** The name under which a file is prepared. It is always the same, so the next attempt removes what a killed one has left. */
export const draftOf = (path: string): string => `${path}.new-by-limpet`;

/** Makes or replaces the link at once, so that nobody finds it missing. */
export function pointLink(path: string, target: string): void {
  const draft = draftOf(path);
  rmSync(draft, { force: true });
  symlinkSync(target, draft);
  renameSync(draft, path);
}

/** The mode does not depend on the umask, even if this process is killed. */
export function makeFolderWithMode(path: string, mode: number): void {
  const mask = process.umask(0);
  try {
    mkdirSync(path, mode);
  } finally {
    process.umask(mask);
  }
}

function move(from: string, to: string): void {
  try {
    renameSync(from, to);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EXDEV') throw error;
    // mv copies to another file system, with owners and modes, and deletes only what it has copied.
    runProgram(['mv', '-T', from, to]);
  }
}

/** `Changes.replace` removes the path only when the draft is complete. */
export function finishReplace(path: string): void {
  if (statOf(path) === undefined && statOf(draftOf(path)) !== undefined) renameSync(draftOf(path), path);
}

/** What an install has changed on the machine, so that it can take all of it back, each step as the user who made it. */
export class Changes {
  /** What to tell the operator when the install has succeeded. */
  readonly lines: string[] = [];
  /** The warnings about files that the app cannot read or write. They may explain why the install has failed. */
  readonly accessWarnings: string[] = [];
  /** What an undo does not take back, as sentences for the operator. */
  readonly remains: string[] = [];
  readonly #undoSteps: ((isUndoneSoFar: boolean) => unknown)[] = [];
  readonly #lastSteps: (() => unknown)[] = [];

  say(line: string): void {
    this.lines.push(line);
  }

  warnOfAccess(problem: string): void {
    this.say(`warning: ${problem}`);
    this.accessWarnings.push(`warning: ${problem}`);
  }

  leaveOnUndo(sentence: string): void {
    this.remains.push(sentence);
  }

  /** `isUndoneSoFar`: all later changes have been taken back. */
  onUndo(step: (isUndoneSoFar: boolean) => unknown): void {
    this.#undoSteps.push(keepUser(step));
  }

  /** For a step that cannot be undone, such as a deletion. */
  onCommit(step: () => unknown): void {
    this.#lastSteps.push(keepUser(step));
  }

  commit(): void {
    for (const step of this.#lastSteps) {
      try {
        step();
      } catch (error) {
        this.say(`warning: a copy that is no longer needed could not be deleted: ${messageOf(error)}`);
      }
    }
  }

  /** Undoes the changes, the latest first. It goes on after a failure, and returns the failures' messages. */
  undo(): readonly string[] {
    const failures: string[] = [];
    for (const step of this.#undoSteps.toReversed()) {
      try {
        step(failures.length === 0);
      } catch (error) {
        failures.push(messageOf(error));
      }
    }
    return failures;
  }

  /** Also makes the folders above it. An undo leaves a folder in which the app has put files. */
  makeFolder(path: string, mode = 0o755): void {
    if (statOf(path) !== undefined) return;
    this.makeFolder(dirname(path), mode);
    makeFolderWithMode(path, mode);
    this.onUndo(() => statOf(path) && readdirSync(path).length === 0 && rmdirSync(path));
  }

  write(path: string, text: string): void {
    const before = readPresent(path);
    writeWhole(path, text);
    this.onUndo(() => (before === null ? rmSync(path) : writeWhole(path, before)));
  }

  /** Moves what is there, in both directions. */
  move(from: string, to: string): void {
    if (statOf(from) !== undefined) move(from, to);
    this.onUndo(() => statOf(to) && move(to, from));
  }

  link(path: string, target: string): void {
    symlinkSync(target, path);
    this.onUndo(() => unlinkSync(path));
  }

  /** Puts what `make` creates in the place of the path. After a kill, call `finishReplace`. */
  replace(path: string, make: (draft: string) => unknown): void {
    const draft = draftOf(path);
    const clear = (): void => rmSync(draft, { recursive: true, force: true });
    clear();
    this.onUndo(clear);
    make(draft);
    this.remove(path);
    this.move(draft, path);
  }

  /** Deletes the path when the install has succeeded. Until then it only has another name. */
  remove(path: string): void {
    const hidden = `${path}.removed-by-limpet-${process.pid}`;
    this.move(path, hidden);
    this.onCommit(() => rmSync(hidden, { recursive: true, force: true }));
  }
}
