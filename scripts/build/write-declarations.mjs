import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';

const specifiers = /((?:from|import)\s*\(?\s*['"])(\.[^'"]+|@limpet\/[^'"]+)(?=['"])/g;

/**
 * Copies the type declarations that `entries` need to `out`, with relative imports, because users have no package @limpet/core.
 * `packages` is the folder of the workspaces, and `entries` are files below it.
 */
export function writeDeclarations(packages, entries, out) {
  // The published paths of the entry points have no folder `library`.
  const placeOf = (path) => join(out, relative(packages, path).replace(/^([^/\\]+)[/\\]dist(?:[/\\]library)?/, '$1'));
  const reached = new Set(entries.map((entry) => join(packages, entry)));
  // Iterating a Set also visits entries added meanwhile.
  for (const path of reached) {
    const text = readFileSync(path, 'utf8').replace(specifiers, (_, before, name) => {
      const target = name.startsWith('.')
        ? join(dirname(path), name.replace(/\.[jt]s$/, '.d.ts'))
        : join(packages, name.slice('@limpet/'.length), 'dist', 'index.d.ts');
      reached.add(target);
      const place = relative(dirname(placeOf(path)), placeOf(target))
        .replaceAll('\\', '/')
        .replace(/\.d\.ts$/, '.js');
      return `${before}${place.startsWith('.') ? '' : './'}${place}`;
    });
    write(placeOf(path), text.replace(/^\/\/# sourceMappingURL=.*\n?/m, ''));
  }
  const wanted = new Set([...reached].map(placeOf));
  for (const entry of readdirSync(out, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && !wanted.has(path)) rmSync(path);
  }
}

/** An unchanged file is not rewritten, because a compiler or a packer may be reading it. */
function write(path, text) {
  if (existsSync(path) && readFileSync(path, 'utf8') === text) return;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}
