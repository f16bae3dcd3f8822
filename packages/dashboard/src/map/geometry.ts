export interface Point {
  readonly x: number;
  readonly y: number;
}

/** The layout is in pixels so that text keeps its size on a phone. */
export interface Geometry {
  readonly width: number;
  readonly height: number;
  readonly centre: Point;
  /** Radius of a node's disc. */
  readonly radius: number;
  readonly places: ReadonlyMap<string, Point>;
  /** The SVG path of the ring, and its top. Null: the nodes are in a grid, without lines between them. */
  readonly ring: { readonly path: string; readonly top: number } | null;
}

/** Room for the balancers above the ring, and for the words under a node. */
const top = 66;
const caption = 34;
const roadSteps = 96;

/** A ring has room for only a few nodes with lines and labels between them. */
const ringNodesMax = 4;

export const hasLines = (nodes: number): boolean => nodes <= ringNodesMax;

export const layOut = (nodes: readonly string[], width: number): Geometry =>
  hasLines(nodes.length) ? layOutRing(nodes, width) : layOutGrid(nodes, width);

const cellWidthMin = 80;
const gridMargin = 12;

function layOutGrid(nodes: readonly string[], width: number): Geometry {
  const inner = width - 2 * gridMargin;
  const columnsMax = Math.max(1, Math.min(Math.floor(inner / cellWidthMin), Math.ceil(Math.sqrt(2 * nodes.length))));
  const rows = Math.ceil(nodes.length / columnsMax);
  const columns = Math.ceil(nodes.length / rows);
  const cellWidth = inner / columns;
  const radius = Math.max(8, Math.round(Math.min(rows > 2 ? 46 : 58, cellWidth * 0.31)));
  const cellHeight = 2 * radius + caption + 8;
  const height = top + rows * cellHeight;
  const placeOf = (index: number): Point => ({
    x: gridMargin + ((index % columns) + 0.5) * cellWidth,
    y: top + radius + Math.floor(index / columns) * cellHeight,
  });
  const places = new Map(nodes.map((id, index) => [id, placeOf(index)]));
  return { width, height, centre: { x: width / 2, y: height / 2 }, radius, places, ring: null };
}

function layOutRing(nodes: readonly string[], width: number): Geometry {
  const height = Math.round(Math.min(478, Math.max(400, width * 0.66)));
  const largest = width < 520 ? 40 : 58;
  const reach = { x: Math.min(width / 2 - largest - 10, 318), y: (height - top - caption) / 2 - largest };
  const centre = { x: width / 2, y: top + largest + reach.y };
  // The first node stands right of the top.
  const places = nodes.map((_, index) => onRoad((index + 0.5) / nodes.length, centre, reach));
  const gaps = places.map((place, index) => distance(place, places[(index + 1) % places.length] ?? place));
  const radius = nodes.length < 2 ? largest : Math.max(8, Math.min(largest, (Math.min(...gaps) - caption) / 2));
  const road = Array.from({ length: roadSteps }, (_, step) => round(onRoad(step / roadSteps, centre, reach)));
  return {
    width,
    height,
    centre,
    radius,
    places: new Map(nodes.map((id, index) => [id, places[index] ?? centre])),
    ring: { path: `M${road.join('L')}Z`, top: centre.y - reach.y },
  };
}

/**
 * A point of the ring; `turn` runs clockwise from 0 at the top to 1. It is a superellipse, because nodes crowd at the ends of an ellipse.
 */
function onRoad(turn: number, centre: Point, reach: Point): Point {
  const angle = turn * 2 * Math.PI;
  const [sin, cos] = [Math.sin(angle), Math.cos(angle)];
  const stretch = (Math.abs(sin) ** 3.2 + Math.abs(cos) ** 3.2) ** (-1 / 3.2);
  return { x: centre.x + reach.x * sin * stretch, y: centre.y - reach.y * cos * stretch };
}

const distance = (a: Point, b: Point): number => Math.hypot(a.x - b.x, a.y - b.y);

export interface Chord {
  readonly path: string;
  /** The point at `t`, from 0 to 1. */
  at(t: number): Point;
}

/** A line that bows towards the middle, so that neighbours' chords stay clear of the ring. */
export function chord(from: Point, to: Point, centre: Point): Chord {
  const pull = 0.42;
  const bend = {
    x: ((from.x + to.x) / 2) * (1 - pull) + centre.x * pull,
    y: ((from.y + to.y) / 2) * (1 - pull) + centre.y * pull,
  };
  const mix = (a: number, b: number, c: number, t: number): number =>
    (1 - t) ** 2 * a + 2 * (1 - t) * t * b + t ** 2 * c;
  return {
    path: `M${round(from)} Q${round(bend)} ${round(to)}`,
    at: (t) => ({ x: mix(from.x, bend.x, to.x, t), y: mix(from.y, bend.y, to.y, t) }),
  };
}

const round = ({ x, y }: Point): string => `${x.toFixed(1)} ${y.toFixed(1)}`;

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
