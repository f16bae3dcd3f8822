/** All discs of the map use one scale, so that they can be compared. */
export interface DotScale {
  /** Sessions that one dot stands for. */
  readonly perDot: number;
  /** Dots that fill a disc. */
  readonly room: number;
}

/** More dots would blur into a grey area and slow the browser. */
const roomMax = 130;
const rooms = [12, 20, 32, 50, 80, 104, roomMax];
/** Smaller discs get fewer dots. */
const smallRadius = 38;
/** Room for what a survivor takes over, so that a death does not change the scale. */
const spare = 1.35;
const goldenAngle = Math.PI * (3 - Math.sqrt(5));

/** Picks a scale that suits a disc with `fullest` sessions. It keeps `present` while that fits, so that dots rarely change size. */
export function scaleOf(fullest: number, present: DotScale | null, radius = Number.POSITIVE_INFINITY): DotScale {
  const fitting = radius < smallRadius ? rooms.slice(0, 4) : rooms;
  if (present !== null && fitting.includes(present.room)) {
    const filled = fullest / present.perDot / present.room;
    if (filled <= 1 && (filled >= 0.35 || (present.perDot === 1 && present.room === rooms[0]))) return present;
  }
  for (let power = 1; ; power *= 10) {
    for (const step of [1, 2, 5]) {
      const perDot = step * power;
      const room = fitting.find((dots) => (fullest * spare) / perDot <= dots);
      if (room !== undefined) return { perDot, room };
    }
  }
}

export const dotsFor = (sessions: number, { perDot }: DotScale): number =>
  sessions > 0 ? Math.max(1, Math.round(sessions / perDot)) : 0;

/** Distance between neighbouring dots in a disc of this radius. */
export const spacingIn = (radius: number, { room }: DotScale): number => (radius * 0.93 - 3) / Math.sqrt(room);

/** Draws the dots `from` to `to` in a spiral from the centre. Each is a tiny line with round caps, so all dots cost only one SVG path. */
export function dotPath(from: number, to: number, spacing: number): string {
  let path = '';
  for (let index = from; index < to; index += 1) {
    const away = spacing * Math.sqrt(index + 0.5);
    const angle = index * goldenAngle;
    path += `M${(away * Math.cos(angle)).toFixed(1)} ${(away * Math.sin(angle)).toFixed(1)}h.01`;
  }
  return path;
}
