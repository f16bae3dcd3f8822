/// <reference lib="dom" />

/** In the page: the labels of the map that overlap another, or lie outside the window. */
export function findOverlaps(): readonly string[] {
  const labels = [...document.querySelectorAll('.map .caption, .map text, .balancers li')];
  const boxes = labels.map((label) => label.getBoundingClientRect());
  const overlap = (a: DOMRect, b: DOMRect) =>
    a !== b && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  return boxes.flatMap((a, at) =>
    a.right > innerWidth || boxes.some((b) => overlap(a, b)) ? [labels[at]?.textContent ?? ''] : [],
  );
}
