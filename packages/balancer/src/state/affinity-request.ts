import type { AffinityRequest, AffinityResponse, ChoiceInputs, Memo } from '@limpet/core';
import type { RequestHead } from '../http/request-head.ts';
import type { ResponseHead } from '../http/response-head.ts';

/** The request as session affinity reads it. It is based on the upstream head, from which untrusted headers are removed. */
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

/** The response as session affinity reads it. */
export const affinityResponseOf = ({ fields }: ResponseHead): AffinityResponse => ({
  setCookies: fields.all('set-cookie'),
  header: (name) => fields.first(name),
});
