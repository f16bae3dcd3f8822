/**
 * How many of `balls` the fullest of `bins` gets, on an average, when each goes to any of them alike: the best that a hash
 * can do. The bins are taken for independent, which makes it a little too much when they are few.
 */
export function expectMost(balls: number, bins: number): number {
  if (bins === 1) return balls;
  const mean = balls / bins;
  const reach = Math.ceil(12 * Math.sqrt(mean) + 12);
  const mode = Math.floor((balls + 1) / bins);
  const from = Math.max(0, mode - reach);
  const to = Math.min(balls, mode + reach);
  // The binomial distribution relative to its mode, from where it falls on both sides: no factorial, no underflow that matters.
  const chances = new Float64Array(to - from + 1);
  chances[mode - from] = 1;
  for (let count = mode + 1; count <= to; count++) {
    chances[count - from] = ((chances[count - 1 - from] ?? 0) * (balls - count + 1)) / (count * (bins - 1));
  }
  for (let count = mode - 1; count >= from; count--) {
    chances[count - from] = ((chances[count + 1 - from] ?? 0) * (count + 1) * (bins - 1)) / (balls - count);
  }
  const whole = chances.reduce((sum, chance) => sum + chance, 0);
  let most = from;
  let below = 0;
  for (const chance of chances) {
    below = Math.min(1, below + chance / whole);
    most += 1 - below ** bins;
  }
  return most;
}
