/**
 * What each of `balancers` may have of `places` at a time, together exactly all of them. Each has at least one: without it
 * nobody who comes by way of that balancer would ever be served there, so with fewer places than balancers it is too many.
 */
export function splitRequestLimit(places: number, balancers: number): readonly number[] {
  const each = Math.floor(places / balancers);
  const more = places % balancers;
  return Array.from({ length: balancers }, (_, index) => Math.max(1, each + (index < more ? 1 : 0)));
}
