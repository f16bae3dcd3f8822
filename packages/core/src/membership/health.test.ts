import { describe, expect, test } from 'vitest';
import { type NodeId, nodeIdAt } from '../base/ids.ts';
import type { View } from '../placement/view.ts';
import { beatMs, type HealthEffect, HealthMachine } from './health.ts';

const [n1, n2, n3, n4] = [1, 2, 3, 4].map(nodeIdAt) as [NodeId, NodeId, NodeId, NodeId];

function viewOf(number: number, ring: readonly NodeId[], parts: Partial<View> = {}): View {
  const members = Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1 }]));
  return {
    term: 1,
    number,
    ring,
    leaving: [],
    members,
    copies: 2,
    keyId: 1,
    hashVersion: 1,
    ...parts,
  };
}

/** Members that send no heartbeat for a while, and why. */
interface Trouble {
  readonly stopped?: readonly NodeId[];
  readonly blocked?: readonly NodeId[];
  readonly inspected?: readonly NodeId[];
  readonly writesSnapshot?: boolean;
}

/** Simulates members with punctual heartbeats by default, and records effects as lines like `3.0 s kill n1 process`. */
class Story {
  readonly machine: HealthMachine;
  readonly lines: string[] = [];
  nowMs = 0;
  #view: View;
  readonly #living: Set<NodeId>;

  constructor(
    ring: readonly NodeId[] = [n1, n2, n3, n4],
    hangKillMs = 30_000,
    parts: Partial<View> = {},
    isHolding = true,
  ) {
    this.machine = new HealthMachine({ hangKillMs, isHolding });
    this.#view = viewOf(1, ring, parts);
    this.#living = new Set(ring);
    for (const node of ring) this.machine.step({ kind: 'ready', node, incarnation: 1 }, 0);
    this.machine.step({ kind: 'view', view: this.#view }, 0);
  }

  pass(ms: number, trouble: Trouble = {}): this {
    for (const end = this.nowMs + ms; this.nowMs < end;) {
      this.nowMs += beatMs;
      for (const node of this.#living) {
        if (trouble.stopped?.includes(node) || trouble.blocked?.includes(node)) continue;
        this.#say(this.machine.step({ kind: 'beat', node, incarnation: 1, inspected: false }, this.nowMs));
      }
      for (const { node, incarnation } of this.machine.silent(this.nowMs)) {
        const isStopped = trouble.stopped?.includes(node) ?? false;
        const { writesSnapshot = false } = trouble;
        const inspected = trouble.inspected?.includes(node) ?? false;
        this.machine.step({ kind: 'observed', node, incarnation, isStopped, inspected, writesSnapshot }, this.nowMs);
      }
      this.#say(this.machine.step({ kind: 'tick', lagMs: 0 }, this.nowMs));
    }
    return this;
  }

  /** Pauses the supervisor itself. */
  oversleep(ms: number): this {
    this.nowMs += ms;
    this.#say(this.machine.step({ kind: 'tick', lagMs: ms - beatMs }, this.nowMs));
    return this;
  }

  /** The proof of a death and the view without it. */
  dies(node: NodeId): this {
    this.#living.delete(node);
    const death = { node, incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null } as const;
    this.machine.step({ kind: 'died', death }, this.nowMs);
    this.#view = viewOf(this.#view.number + 1, [...this.#living]);
    this.machine.step({ kind: 'view', view: this.#view }, this.nowMs);
    return this;
  }

  /** The member exits normally after a drain. */
  leaves(node: NodeId): this {
    this.#living.delete(node);
    this.machine.step({ kind: 'left', node, incarnation: 1 }, this.nowMs);
    this.#view = viewOf(this.#view.number + 1, [...this.#living]);
    this.machine.step({ kind: 'view', view: this.#view }, this.nowMs);
    return this;
  }

  enter(view: View): this {
    this.#view = view;
    this.machine.step({ kind: 'view', view }, this.nowMs);
    return this;
  }

  #say(effects: readonly HealthEffect[]): void {
    for (const effect of effects) {
      const what = effect.kind === 'cleared' ? '' : ` ${effect.clock}`;
      const guard = effect.kind === 'spared' ? ` ${effect.guard}` : '';
      this.lines.push(`${(this.nowMs / 1_000).toFixed(1)} s ${effect.kind} ${effect.node}${what}${guard}`);
    }
  }
}

describe('hang detection', () => {
  test('reports nothing while all workers send heartbeats', () => {
    expect(new Story().pass(60_000).lines).toEqual([]);
  });

  test('suspects a stopped process after 1 s, and kills it once after 3 s', () => {
    const story = new Story().pass(1_000).pass(10_000, { stopped: [n2] });
    expect(story.lines).toEqual(['2.0 s suspect n2 process', '4.0 s kill n2 process']);
  });

  test('ignores a stop of 0.9 s, and clears the suspicion after one of 2 s', () => {
    const story = new Story()
      .pass(900, { stopped: [n2] })
      .pass(1_000)
      .pass(2_000, { stopped: [n2] })
      .pass(5_000);
    expect(story.lines).toEqual(['2.9 s suspect n2 process', '4.0 s cleared n2']);
  });

  test('suspects a blocked loop after 1 s, and kills it at the hang limit', () => {
    const story = new Story().pass(31_000, { blocked: [n3] });
    expect(story.lines).toEqual(['1.0 s suspect n3 loop', '30.0 s kill n3 loop']);
  });

  test('never kills a blocked loop if the hang limit is 0', () => {
    expect(new Story([n1, n2], 0).pass(120_000, { blocked: [n2] }).lines).toEqual(['1.0 s suspect n2 loop']);
  });

  test('does not count the time of a stop as a blocked loop', () => {
    const story = new Story([n1, n2], 5_000);
    story.enter(viewOf(2, [n1])); // The last member is not killed.
    story
      .pass(20_000, { stopped: [n1] })
      .enter(viewOf(3, [n1, n2]))
      .pass(4_000, { blocked: [n1] })
      .pass(1_000);
    expect(story.lines.filter((line) => line.includes('kill'))).toEqual([]);
  });

  test('counts silence from when the worker is ready, not from its start', () => {
    const story = new Story([n1, n2]).pass(60_000);
    story.machine.step({ kind: 'ready', node: n3, incarnation: 4 }, story.nowMs);
    story.pass(900);
    expect(story.lines).toEqual([]);
    story.pass(200);
    expect(story.lines).toEqual(['61.0 s suspect n3 loop']);
  });

  test('ignores a heartbeat of a former incarnation', () => {
    const story = new Story([n1, n2]);
    story.pass(1_500, { stopped: [n2] });
    const beat = { kind: 'beat', node: n2, incarnation: 7, inspected: false } as const;
    expect(story.machine.step(beat, story.nowMs)).toEqual([]);
    expect(story.machine.suspects(story.nowMs).map(({ node }) => node)).toEqual([n2]);
  });

  test('treats a blocked process that then stops as a stopped one', () => {
    const story = new Story().pass(2_000, { blocked: [n1] }).pass(4_000, { stopped: [n1] });
    expect(story.lines).toEqual(['1.0 s suspect n1 loop', '2.1 s suspect n1 process', '4.1 s kill n1 process']);
  });
});

describe('the guards of hang detection', () => {
  test('do not wait for a drained or removed node before they kill another', () => {
    const story = new Story()
      .pass(1_000)
      .leaves(n4)
      .pass(10_000)
      .pass(5_000, { stopped: [n2] });
    expect(story.lines).toEqual(['12.0 s suspect n2 process', '14.0 s kill n2 process']);
  });

  test('spare a loop that stands at a breakpoint for an hour, and say so once', () => {
    const story = new Story().pass(3_600_000, { blocked: [n2], inspected: [n2] });
    expect(story.lines).toEqual(['1.0 s suspect n2 loop', '30.0 s spared n2 loop inspector']);
  });

  test('kill a loop that blocks after the inspector was closed', () => {
    const story = new Story().pass(40_000, { blocked: [n2], inspected: [n2] }).pass(100);
    expect(story.pass(30_000, { blocked: [n2] }).lines.at(-1)).toBe('70.1 s kill n2 loop');
  });

  test('kill nobody when all fall silent together and wake one by one', () => {
    const all = [n1, n2, n3, n4];
    const story = new Story().pass(10_000, { stopped: all });
    story
      .pass(300, { stopped: [n2, n3, n4] })
      .pass(300, { stopped: [n3, n4] })
      .pass(2_900, { stopped: [n4] });
    story.pass(5_000);
    expect(story.lines.filter((line) => line.includes('kill'))).toEqual([]);
    expect(story.lines.filter((line) => line.includes('cleared'))).toHaveLength(4);
    expect(story.machine.suspects(story.nowMs)).toEqual([]);
  });

  test('give a silent worker its full time again when a second silent one returns', () => {
    const story = new Story().pass(8_000, { stopped: [n1, n2] }).pass(10_000, { stopped: [n2] });
    expect(story.lines).toEqual([
      '1.0 s suspect n1 process',
      '1.0 s suspect n2 process',
      '3.0 s spared n1 process machine',
      '3.0 s spared n2 process machine',
      '8.1 s cleared n1',
      '11.0 s kill n2 process',
    ]);
  });

  test('kill nobody when a second worker falls silent just before the first is due', () => {
    const story = new Story().pass(1_900, { stopped: [n1] }).pass(5_000, { stopped: [n1, n2] });
    expect(story.lines.filter((line) => line.includes('kill'))).toEqual([]);
  });

  test('count all silence anew after the supervisor was stopped for 40 s', () => {
    const story = new Story().pass(1_000).oversleep(40_000).pass(10_000);
    expect(story.lines).toEqual([]);
  });

  test('keep a worker suspect while the supervisor is late, and kill it 3 s later', () => {
    const story = new Story()
      .pass(2_500, { stopped: [n1] })
      .oversleep(400)
      .pass(5_000, { stopped: [n1] });
    expect(story.lines).toEqual(['1.0 s suspect n1 process', '5.9 s kill n1 process']);
  });

  test('keep counting when the supervisor is late by only a busy turn', () => {
    const story = new Story()
      .pass(2_500, { stopped: [n1] })
      .oversleep(250)
      .pass(5_000, { stopped: [n1] });
    expect(story.lines.at(-1)).toBe('3.0 s kill n1 process');
  });

  test('kill a second hung worker only when the death of the first is proven', () => {
    const story = new Story().pass(32_000, { blocked: [n1, n2] });
    expect(story.lines.slice(-2)).toEqual(['30.0 s kill n1 loop', '30.0 s spared n2 loop another']);
    story.dies(n1).pass(200, { blocked: [n2] });
    expect(story.lines.at(-1)).toBe('32.1 s kill n2 loop');
  });

  test('never kill the last member, stopped or blocked', () => {
    const story = new Story([n1]).pass(120_000, { stopped: [n1] }).pass(120_000, { blocked: [n1] });
    expect(story.lines).toEqual([
      '1.0 s suspect n1 process',
      '3.0 s spared n1 process last',
      '121.1 s suspect n1 loop',
    ]);
  });

  test('kill the only member of the ring if a leaving one waits for it', () => {
    const story = new Story([n1, n2]).enter(viewOf(2, [n1, n2], { ring: [n2], leaving: [n1] }));
    expect(story.pass(4_000, { stopped: [n2] }).lines.at(-1)).toBe('3.0 s kill n2 process');
  });

  test('kill after 3 s if the sessions are in an external store', () => {
    const story = new Story([n1, n2, n3, n4], 30_000, { copies: 1 }, false);
    expect(story.pass(5_000, { stopped: [n1] }).lines.at(-1)).toBe('3.0 s kill n1 process');
  });

  test('kill after 3 s if the sessions have a buddy, even just after another death', () => {
    const story = new Story().dies(n4).pass(4_000, { stopped: [n1] });
    expect(story.lines.at(-1)).toBe('3.0 s kill n1 process');
  });

  test('wait 30 s for a stopped worker that is leaving and has no buddy', () => {
    const story = new Story([n1, n2]).enter(viewOf(2, [n1, n2], { copies: 1, ring: [n1], leaving: [n2] }));
    expect(story.pass(31_000, { stopped: [n2] }).lines.slice(-2)).toEqual([
      '3.0 s spared n2 process custody',
      '30.0 s kill n2 process',
    ]);
  });

  test('wait 30 s for a blocked worker that has no buddy', () => {
    const story = new Story([n1, n2], 5_000, { copies: 1 }).pass(31_000, { blocked: [n2] });
    expect(story.lines).toEqual(['1.0 s suspect n2 loop', '5.0 s spared n2 loop custody', '30.0 s kill n2 loop']);
  });
});

test.each([
  [false, false, 'spared'],
  [true, true, 'spared'],
  [true, false, 'kill'],
])(
  'kills the only member only for a blocked loop, and if the operator has set the time (set %s, stopped %s)',
  (killsLast, isStopped, kind) => {
    const machine = new HealthMachine({ hangKillMs: 5_000, killsLast });
    const member = { node: n1, incarnation: 1 };
    machine.step({ kind: 'ready', ...member }, 0);
    machine.step({ kind: 'view', view: viewOf(1, [n1]) }, 0);
    machine.step({ kind: 'observed', ...member, isStopped, inspected: false }, 500);
    expect(machine.step({ kind: 'tick', lagMs: 0 }, 6_000).at(-1)?.kind).toBe(kind);
  },
);

test('spares a worker that writes a heap snapshot, and gives it the whole time again afterwards', () => {
  const story = new Story([n1, n2], 5_000).pass(20_000, { blocked: [n1], writesSnapshot: true });
  const kills = (): readonly string[] => story.lines.filter((line) => line.includes('kill'));
  story.pass(4_000, { blocked: [n1] });
  expect(kills()).toEqual([]);
  story.pass(2_000, { blocked: [n1] });
  expect(kills()).toEqual(['25.1 s kill n1 loop']);
});
