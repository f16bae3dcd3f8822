// What each of Limpet's feedback loops is worth. WITHOUT=<name>,<name> adds a side to `crowd`, `overload`, `after-kill` and `deploy` for each
// name: a copy of the build in which that loop is switched off.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { copyBuild, ownClone } from './stacks/setups.mjs';

/** For each loop: a piece of the bundle, and what replaces it. */
const loops = {
  'slow-start': [/begin(Join|Shift)\(before, view, (node, )?nowMs\) \{/g, '$& return view;'],
  'yielding-takeover': ['const yields = ', '$& false && '],
  niceness: ['function lowerHelperPriority(hiddenFlags = []) {', '$& return;'],
};

/** `names`: of loops, joined by `+`. */
function copyWithout(names, file) {
  const build = copyBuild(ownClone, file);
  const bundle = join(build, 'packages/limpet/bundle');
  for (const name of names.split('+')) {
    if (!(name in loops)) throw new Error(`no such loop: ${name}; there are ${Object.keys(loops).join(', ')}`);
    const changed = readdirSync(bundle).filter((part) => {
      if (!part.endsWith('.js')) return false;
      const text = readFileSync(join(bundle, part), 'utf8');
      const without = text.replace(...loops[name]);
      writeFileSync(join(bundle, part), without);
      return without !== text;
    });
    if (changed.length === 0) throw new Error(`the bundle no longer has the code that switches ${name} off`);
  }
  return build;
}

/** The other builds of Limpet that BEFORE and WITHOUT ask for, by the names of their sides. BEFORE may list several clones. `file` is the app. */
export function copyOtherBuilds(file) {
  const { BEFORE, WITHOUT } = process.env;
  const without = (WITHOUT?.split(',') ?? []).map((names) => [`without ${names}`, copyWithout(names, file)]);
  const before = (BEFORE ? BEFORE.split(',') : []).map((clone) => [`Limpet in ${clone}`, copyBuild(clone, file)]);
  return [...before, ...without];
}

/** Whether SIDES selects this side. A side that BEFORE or WITHOUT has added is always measured. */
export const isSelected = (name) =>
  /^(Limpet in|without) /.test(name) || (process.env.SIDES?.split(',').includes(name) ?? true);

/** The keys that the variable names. */
export function pick(table, variable, byDefault = Object.keys(table)) {
  const names = process.env[variable]?.split(',') ?? byDefault;
  if (names.every((name) => name in table)) return names;
  throw new Error(`${variable} takes ${Object.keys(table).join(', ')}`);
}
