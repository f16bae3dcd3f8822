import type { Memo, Moment, Visit, VisitAnswer } from '@limpet/core';
import type { AnswerHead } from '../answer-head.ts';
import type { RequestHead } from '../request-head.ts';

/** What stickiness reads of a request. Out of the head that was built for the upstream: what nobody vouches for is not in it. */
export function visitOf({ path, host, cookie, lines, client }: RequestHead, memo?: Memo): Visit {
  return {
    target: path,
    address: client.slice(0, client.indexOf(' ')),
    isSecure: client.endsWith('https'),
    header: (name) => (name === 'cookie' ? cookie : name === 'host' ? host : lines.first(name)),
    memo,
  };
}

export const momentNow = (): Moment => ({
  nowMs: Date.now(),
  draws: [Math.random(), Math.random(), Math.random()],
});

/** What stickiness reads of an answer. */
export const visitAnswerOf = ({ fields }: AnswerHead): VisitAnswer => ({
  setCookies: fields.all('set-cookie'),
  header: (name) => fields.first(name),
});
