/** What must hold whatever fails. A failed seed names one of these. */
export const invariants = {
  durable:
    'A request sees all data that responses have shown before it began, through every balancer. With one copy, the sessions of a crashed worker may end instead.',
  logged:
    'A response shows only versions that are in a log, and the files alone always give the newest version of each session. Deleted files are back within 1.2 s of their deletion, or of the view that announces their writer’s death. If nobody dies, so is a log that is larger than the free room, within 0.5 s.',
  sequence: 'Each version of a session is committed once, by its primary, and follows the one before it.',
  ended: 'After the end of a session is acknowledged, its id finds no session.',
  lifetime: 'No session continues after its idle limit or its absolute limit.',
  once: 'A request takes effect once at most, and runs again only if that is allowed.',
  outcome: 'Each response reaches its own request. `not-executed` and `executed` are true.',
  placement:
    'Only members serve. A session starts at its primary, stays on its assigned node or version, and moves only when necessary.',
  queue:
    'A balancer gives no worker more than `--node-requests`, and no request stays in the queue of a former member.',
  views: 'No process returns to an older view. A view is on disk before it is used, unless the disk is full.',
  kills:
    'The supervisor never ends the last member, one whose sessions would end with it, or one of several stopped ones.',
  bounded:
    'Request logs stay within their limits. When faults stop, logs are compacted, those of dead workers are deleted, and deleted files are closed.',
  counts:
    'When faults stop, each session is counted by its buddies, and by none from three seconds after it has expired.',
  room: 'The files stay within the budget. When faults stop and the live sessions fit, writes succeed again within 30 s. A full log takes changes that keep a session’s size. Provisional sessions and those without a lifetime make room, and no others.',
  progress: 'When faults stop, all nodes return and every request gets a response.',
  verdict:
    'Each command ends. If it reports success, the processes are as it says, and it fails only if something has gone wrong.',
  serving:
    'No operation ends a worker that gets requests, unless it is the only one. When faults stop, every operation ends and a version serves, unless its start has outlasted the ready timeout. A restart then mends the cluster.',
  single:
    'A node never has two processes. With a single node, two processes never serve at once, and only with `--over 0s` do two run the app.',
  jobs: 'A job never runs beside itself, also after an edit of its line, nor while it is drained, nor with old code when the only node starts a new version. A scheduled run is cut only on request. When faults stop, each other job runs the main version.',
  opening:
    'An opening that waits for a state of the cluster gets to cause its fault. Otherwise its seed would pass and test nothing.',
  crash: 'The product throws no unexpected error.',
} as const;

export type Invariant = keyof typeof invariants;
