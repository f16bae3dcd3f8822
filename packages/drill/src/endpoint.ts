import { randomBytes } from 'node:crypto';

/** Passes the path of the drill's endpoint to the cluster. */
export const endpointVariable = 'LIMPET_DRILL_DOOR';

const pattern = /^limpet-drill-[0-9a-f]{32}$/;

/** The path must be unguessable, because requests to it can crash workers. */
export const randomEndpoint = (): string => `limpet-drill-${randomBytes(16).toString('hex')}`;

/** Reads and deletes the variable, so that the app and its children cannot see it. Returns null outside a drill. */
export function consumeEndpoint(environment: NodeJS.ProcessEnv): string | null {
  const text = environment[endpointVariable];
  delete environment[endpointVariable];
  return text !== undefined && pattern.test(text) ? text : null;
}
