import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { anchorsOf, linksOf } from './markdown.ts';
import { readTree, repositoryRoot } from './tree.ts';

const pages = new Map(
  readTree(repositoryRoot)
    .filter(({ path }) => path.endsWith('.md'))
    .map(({ path, text }) => [path, { links: linksOf(text), anchors: anchorsOf(text) }] as const),
);

/** The file that a link on `page` leads to, from the root; null for one that leaves the repository. */
function targetOf(page: string, link: string): string | null {
  if (/^[a-z]+:/.test(link)) return null;
  const [path = ''] = link.split('#');
  return path === '' ? page : posix.join(posix.dirname(page), path);
}

function problemOf(page: string, link: string): string | null {
  const target = targetOf(page, link);
  if (target === null) return null;
  if (!existsSync(join(repositoryRoot, target))) return `${page}: ${link}: no such file`;
  const [, anchor] = link.split('#');
  return anchor === undefined || pages.get(target)?.anchors.has(anchor) ? null : `${page}: ${link}: no such heading`;
}

describe('the links of the pages', () => {
  test('lead to files and headings that exist', () => {
    const all = [...pages].flatMap(([page, { links }]) => links.map((link) => [page, link] as const));
    expect(all.length).toBeGreaterThan(200);
    expect(all.flatMap(([page, link]) => problemOf(page, link) ?? [])).toEqual([]);
  });

  test('are read outside code only, and reported when a file or heading is missing', () => {
    const text = '# A\n\n## `b` and _c_, d!\n\n## A\n\n[x](no.md) [`x`](#b) `[x](y)`\n\n```md\n[x](z.md)\n# Z\n```\n';
    expect([...anchorsOf(text)]).toEqual(['a', 'b-and-c-d', 'a-1']);
    expect(linksOf(text)).toEqual(['no.md', '#b']);
    expect(linksOf(text).map((link) => problemOf('README.md', link))).toEqual([
      'README.md: no.md: no such file',
      'README.md: #b: no such heading',
    ]);
  });

  test('lead from the README to every page of the manual', () => {
    const listed = new Set(pages.get('README.md')?.links.map((link) => targetOf('README.md', link)));
    const unlisted = [...pages.keys()].filter((page) => page.startsWith('docs/') && !listed.has(page));
    expect(unlisted.sort()).toEqual([]);
  });
});

describe('the package', () => {
  test('has every file that its pages link to, or that a message names', { timeout: 180_000 }, () => {
    const listing = execFileSync('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], {
      cwd: repositoryRoot,
      encoding: 'utf8',
    });
    const packed = [...listing.matchAll(/"path": "(.+)"/g)].map(([, path = '']) => path);
    const linked = packed.flatMap((page) => pages.get(page)?.links.flatMap((link) => targetOf(page, link) ?? []) ?? []);
    const named = packed
      .filter((path) => /\.(?:js|ts|json|ya?ml|conf|service)$/.test(path))
      .flatMap((path) => readFileSync(join(repositoryRoot, path), 'utf8').match(/(?<![\w/])docs\/[\w/.-]*\w/g) ?? []);
    expect(linked).toContain('docs/limpet.service');
    expect(named).toContain('docs/monitoring.md');
    const isPacked = (target: string): boolean => packed.some((path) => `${path}/`.startsWith(`${target}/`));
    expect([...new Set([...linked, ...named])].filter((target) => !isPacked(target))).toEqual([]);
    expect(isPacked('contributing')).toBe(false);
  });
});
