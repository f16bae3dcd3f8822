/** Relative frequency of each kind of fault. */
export const faultWeights = {
  kill: 60,
  crash: 8,
  memory: 3,
  block: 6,
  pause: 8,
  hang: 3,
  balancer: 5,
  supervisor: 4,
  rolling: 1,
  scale: 1,
  drain: 2,
  move: 4,
  canary: 1,
  double: 0,
} as const;

export type FaultKind = keyof typeof faultWeights;
export const faultKinds = Object.keys(faultWeights) as readonly FaultKind[];

/** Descriptions for the help text. */
export const faultMeanings: Readonly<Record<FaultKind, string>> = {
  kill: 'SIGKILL for a worker',
  crash: 'a request that ends its worker: exit, throw, abort',
  memory: "a request that fills its worker's heap until V8 ends it",
  block: "a request that blocks its worker's loop",
  pause: 'SIGSTOP for a worker, SIGCONT before it counts as hung',
  hang: 'SIGSTOP for a worker until the cluster kills it',
  balancer: 'SIGKILL for a balancer',
  supervisor: 'SIGKILL for the supervisor, every other time for a worker meanwhile, and a start that takes over',
  rolling: 'limpet restart --rolling',
  scale: 'limpet scale, one node more and back',
  drain: 'limpet drain of a node, and undrain',
  move: 'limpet move of a user who is signed in, to a node',
  canary: 'limpet canary start, a fifth of the new users see it, and recall',
  double: 'SIGKILL for two workers at once',
};

/** Faults that are injected with a limpet command. */
export const faultCommands: Readonly<Partial<Record<FaultKind, string>>> = {
  rolling: 'restart',
  scale: 'scale',
  drain: 'drain',
  move: 'move',
  canary: 'canary',
};
