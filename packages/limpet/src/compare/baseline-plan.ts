export interface BaselineNodePlan {
  readonly socket: string;
  readonly endpoint: string;
  readonly name: string;
  /** Redis URL, or null for the MemoryStore. */
  readonly redis: string | null;
  /** Libraries are resolved relative to this file path, which need not exist. */
  readonly libraries: string;
}

export const planVariable = 'LIMPET_COMPARE_NODE';
