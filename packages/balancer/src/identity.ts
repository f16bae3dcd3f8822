import { assertStarter } from '@limpet/core';

/** What a balancer, or the holder of its port, is told about itself in `LIMPET_RUN`. */
export interface BalancerIdentity {
  readonly role: 'balancer' | 'holder';
  readonly name: string;
  readonly incarnation: number;
  readonly sockets: string;
}

/** Reads `LIMPET_RUN`; null when it is absent or for another role. Throws LIMPET_UPGRADED. */
export function parseIdentity(text: string | undefined): BalancerIdentity | null {
  const value = parseJson(text ?? '');
  if (typeof value !== 'object' || value === null) return null;
  const { role, name, incarnation, sockets } = value as { readonly [key: string]: unknown };
  if ((role !== 'balancer' && role !== 'holder') || typeof name !== 'string' || typeof sockets !== 'string')
    return null;
  assertStarter(value);
  return typeof incarnation === 'number' ? { role, name, incarnation, sockets } : null;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
