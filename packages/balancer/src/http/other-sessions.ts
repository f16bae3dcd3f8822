import type { SessionId } from '@limpet/core';
import { HeaderLines } from './header-lines.ts';
import type { RequestHead } from './request-head.ts';

/** Without the cookie that holds this id: the app's own session layer would take the first one. */
export function withoutCookie(head: RequestHead, id: SessionId): RequestHead {
  const without = (cookie: string): string =>
    cookie
      .split(';')
      .filter((pair) => !pair.includes(id))
      .join(';')
      .trim();
  const lines = head.lines.list.map((value, at) =>
    at % 2 === 1 && head.lines.list[at - 1]?.toLowerCase() === 'cookie' ? without(value) : value,
  );
  return {
    ...head,
    // The fast lane's heads have getters for these, which are not spread.
    path: head.path,
    accept: head.accept,
    lines: HeaderLines.ofList(lines),
    cookie: head.cookie === undefined ? undefined : without(head.cookie),
  };
}
