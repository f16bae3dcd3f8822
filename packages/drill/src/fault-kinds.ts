interface FaultFacts {
  /** Relative frequency. */
  readonly weight: number;
  /** For the help text and the report. */
  readonly means: string;
  /** A limpet command injects it, so the processes that it replaces do not count as killed. */
  readonly isCommand?: boolean;
}

const table = {
  kill: { weight: 60, means: 'SIGKILL for a worker' },
  crash: { weight: 8, means: 'a request that ends its worker: exit, throw, abort' },
  memory: { weight: 3, means: "a request that fills its worker's heap until V8 ends it" },
  block: { weight: 6, means: "a request that blocks its worker's loop" },
  pause: { weight: 8, means: 'SIGSTOP for a worker, SIGCONT before it counts as hung' },
  hang: { weight: 3, means: 'SIGSTOP for a worker until the cluster kills it' },
  balancer: { weight: 5, means: 'SIGKILL for a balancer' },
  supervisor: {
    weight: 4,
    means: 'SIGKILL for the supervisor, every other time for a worker meanwhile, and a new supervisor that takes over',
  },
  rolling: { weight: 1, means: 'limpet restart of all nodes', isCommand: true },
  scale: { weight: 1, means: 'limpet scale, one node more and back', isCommand: true },
  drain: { weight: 2, means: 'limpet drain of a node, and undrain', isCommand: true },
  move: { weight: 4, means: 'limpet move of a user who is signed in, to a node', isCommand: true },
  canary: { weight: 1, means: 'limpet canary start, a fifth of the new users see it, and recall', isCommand: true },
  deploy: {
    weight: 2,
    means: 'limpet deploy --keep-old while users load pages, and every other time a rollback',
    isCommand: true,
  },
  double: { weight: 0, means: 'SIGKILL for two workers at once' },
} satisfies Record<string, FaultFacts>;

export type FaultKind = keyof typeof table;
export const faultTable: Readonly<Record<FaultKind, FaultFacts>> = table;
export const faultKinds = Object.keys(table) as readonly FaultKind[];
