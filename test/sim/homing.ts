import {
  type Exception,
  familyOf,
  type Homing,
  lots,
  type NodeId,
  plainHoming,
  type SessionId,
  type View,
} from '@limpet/core';
import type { Dice } from './dice.ts';
import type { World } from './world.ts';

const exceptionsMax = 4;

/** What an operator, a tester's link and a canary may ask for, all at once. */
export function drawHoming(world: World, dice: Dice): Homing {
  const { allNodes, settings, ledger } = world;
  const before = world.homing ?? plainHoming;
  const arm = () => (settings.hasArms ? dice.int(2) : 0);
  const exceptions = new Map(before.exceptions.map((exception) => [exception.family, exception]));
  const sessions = [...ledger.sessions];
  for (let left = dice.int(exceptionsMax); left > 0 && sessions.length > 0; left -= 1) {
    const family = familyOf(dice.pick(sessions));
    const node = dice.chance(0.7) ? dice.pick(allNodes) : null;
    const exception: Exception = { family, arm: node === null ? arm() : world.armOf(node), node, since: 0 };
    if (dice.chance(0.2)) exceptions.delete(family);
    else exceptions.set(family, exception);
  }
  const [from, to] = dice.chance(0.5) ? [0, 1] : [1, 0];
  const isShifted = settings.hasArms && dice.chance(0.6);
  const below = dice.chance(0.3) ? lots : dice.int(lots);
  const heavy = dice.pick(allNodes);
  return {
    main: before.main,
    shift: isShifted ? { from, to, below } : null,
    weights: dice.chance(0.3) ? { [heavy]: dice.pick([0.5, 2, 3]) } : {},
    exceptions: [...exceptions.values()],
  };
}

/** Where a session should live, by what was asked for alone: the checkers' own reading of the rules. */
export function placeOf(view: View, id: SessionId): { readonly arm: number; readonly node: NodeId | null } {
  const { exceptions, shift } = view.homing ?? plainHoming;
  const exception = exceptions.find(({ family }) => id.startsWith(family));
  if (exception !== undefined) return exception;
  const bytes = Buffer.from(id, 'base64url');
  const arm = bytes.readUInt8(0) & 0x0f;
  const isShifted = shift !== null && shift.from === arm && bytes.readUInt16BE(1) < shift.below;
  return { arm: isShifted ? shift.to : arm, node: null };
}
