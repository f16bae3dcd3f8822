import type { AffinityRequest, AffinityResponse, ChoiceInputs, Memo } from '@limpet/core';
import type { RequestHead } from '../http/request-head.ts';
import type { ResponseHead } from '../http/response-head.ts';

/** What stickiness reads of a request. Out of the head that was built for the upstream: what nobody vouches for is not in it. */
export function affinityRequestOf({ path, host, cookie, lines, client }: RequestHead, memo?: Memo): AffinityRequest {
  return {
    target: path,
    address: client.slice(0, client.indexOf(' ')),
    isSecure: client.endsWith('https'),
    header: (name) => (name === 'cookie' ? cookie : name === 'host' ? host : lines.first(name)),
    memo,
  };
}

export const choiceInputsNow = (): ChoiceInputs => ({
  nowMs: Date.now(),
  draws: [Math.random(), Math.random(), Math.random()],
});

/** What stickiness reads of an answer. */
export const affinityResponseOf = ({ fields }: ResponseHead): AffinityResponse => ({
  setCookies: fields.all('set-cookie'),
  header: (name) => fields.first(name),
});
