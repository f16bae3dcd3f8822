// The variables that select what a benchmark measures.
import { copyBuild } from './stacks/setups.mjs';

/** The builds of Limpet in the clones that BEFORE lists, by the names of their sides. `file` is the app. */
export function copyOtherBuilds(file) {
  const clones = process.env.BEFORE ? process.env.BEFORE.split(',') : [];
  return clones.map((clone) => [`Limpet in ${clone}`, copyBuild(clone, file)]);
}

/** Whether SIDES selects this side. A side that BEFORE has added is always measured. */
export const isSelected = (name) =>
  name.startsWith('Limpet in ') || (process.env.SIDES?.split(',').includes(name) ?? true);

/** The keys that the variable names. */
export function pick(table, variable, byDefault = Object.keys(table)) {
  const names = process.env[variable]?.split(',') ?? byDefault;
  if (names.every((name) => name in table)) return names;
  throw new Error(`${variable} takes ${Object.keys(table).join(', ')}`);
}
