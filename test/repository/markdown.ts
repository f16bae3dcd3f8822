const blocks = /^( *)(```+).*?^\1\2 *$/gms;

/** The targets of a page's links and images, as written. Code is skipped. */
export function linksOf(text: string): readonly string[] {
  const prose = text.replaceAll(blocks, '').replaceAll(/(`+)(?:(?!\1).)+\1/g, '``');
  return [...prose.matchAll(/\]\(([^()\s]+)\)|\b(?:src|srcset|href)="([^"\s]+)"/g)].map(
    ([, link, attribute]) => link ?? attribute ?? '',
  );
}

/** The names by which headings of a page can be linked to, as GitHub makes them. */
export function anchorsOf(text: string): ReadonlySet<string> {
  const anchors = new Set<string>();
  for (const [, heading = ''] of text.replaceAll(blocks, '').matchAll(/^#{1,6} +(.+?) *$/gm)) {
    const name = heading
      .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1')
      .replaceAll(/(?<!\w)_|_(?!\w)/g, '')
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\p{M}_ -]/gu, '')
      .replaceAll(' ', '-');
    let anchor = name;
    for (let again = 1; anchors.has(anchor); again += 1) anchor = `${name}-${again}`;
    anchors.add(anchor);
  }
  return anchors;
}

/** The table under this heading of a page, cell by cell: its head, the line below it, its rows. */
export function tableUnder(page: string, heading: string): readonly (readonly string[])[] {
  const [, part = ''] = page.split(`${heading}\n`);
  const [section = ''] = part.split(/\n#+ /);
  const lines = section.split('\n').filter((line) => line.startsWith('| '));
  return lines.map((line) =>
    line
      .split('|')
      .map((cell) => cell.trim())
      .slice(1, -1),
  );
}
