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

export const layOut = (nodes: readonly string[], width: number): Geometry =>
  nodes.length > ringNodesMax ? layOutGrid(nodes, width) : layOutRing(nodes, width);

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
    ...{ width, height, centre, radius },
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
