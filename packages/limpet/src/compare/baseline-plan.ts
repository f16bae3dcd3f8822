/** What the comparison tells each node behind nginx. */
export interface BaselineNodePlan {
  readonly socket: string;
  readonly endpoint: string;
  readonly name: string;
  /** URL of the Redis; null: the MemoryStore. */
  readonly redis: string | null;
  /** The libraries are those of the project in whose folder this file would be. */
  readonly libraries: string;
}

export const planVariable = 'LIMPET_COMPARE_NODE';
