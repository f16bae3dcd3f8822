/** A colour of the bars, for light and dark pages, and what it stands for. */
interface BarSeries {
  readonly name: string;
  readonly light: string;
  readonly dark: string;
}

interface Bar {
  readonly name: string;
  /** One part for each kind, in their order. */
  readonly parts: readonly number[];
  /** Label after the bar. */
  readonly text: string;
}

export interface Panel {
  readonly title: string;
  readonly kinds: readonly BarSeries[];
  readonly bars: readonly Bar[];
}

const [barHeight, gap, left, width, titleHeight, textWidth] = [22, 10, 170, 760, 52, 190];

/** Panels of horizontal bars, one below the other, as an SVG that reads on light and dark pages. */
export function drawPanels(label: string, panels: readonly Panel[]): string {
  const heightOf = ({ bars }: Panel): number => titleHeight + bars.length * (barHeight + gap) + gap;
  const drawn = panels.map((panel, at) => {
    const top = panels.slice(0, at).reduce((sum, one) => sum + heightOf(one), 0);
    return `<g transform="translate(0 ${top})">\n${drawPanel(panel, at)}\n</g>`;
  });
  const colours = panels.flatMap(({ kinds }, panel) =>
    kinds.map(({ light, dark }, kind) => ({ name: `.k${panel}${kind}`, light, dark })),
  );
  const height = panels.reduce((sum, panel) => sum + heightOf(panel), 0);
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" role="img" aria-label="${escapeXml(label)}">
<style>
  text { font: 14px system-ui, sans-serif; fill: #24323a }
  ${colours.map(({ name, light }) => `${name} { fill: ${light} }`).join(' ')}
  @media (prefers-color-scheme: dark) { text { fill: #e4ecef } ${colours.map(({ name, dark }) => `${name} { fill: ${dark} }`).join(' ')} }
</style>
${drawn.join('\n')}
</svg>
`;
}

function drawPanel({ title, kinds, bars }: Panel, panel: number): string {
  const most = Math.max(1e-9, ...bars.map(({ parts }) => parts.reduce((sum, part) => sum + part, 0)));
  const scale = (width - left - textWidth) / most;
  const legend =
    kinds.length < 2
      ? []
      : kinds.map(({ name }, kind) => {
          const x = left + kind * 110;
          return `<rect class="k${panel}${kind}" x="${x}" y="28" width="12" height="12" rx="2"/><text x="${x + 18}" y="39">${escapeXml(name)}</text>`;
        });
  const drawn = bars.map(({ name, parts, text }, at) => {
    const y = titleHeight + at * (barHeight + gap);
    let x = left;
    const rects = parts.map((part, kind) => {
      const long = part * scale;
      x += long;
      return `<rect class="k${panel}${kind}" x="${(x - long).toFixed(1)}" y="${y}" width="${long.toFixed(1)}" height="${barHeight}"/>`;
    });
    const label = `<text x="${left - 10}" y="${y + 16}" text-anchor="end">${escapeXml(name)}</text>`;
    return `${label}${rects.join('')}<text x="${(x + 8).toFixed(1)}" y="${y + 16}">${escapeXml(text)}</text>`;
  });
  return [`<text x="0" y="18" style="font-weight: 600">${escapeXml(title)}</text>`, ...legend, ...drawn].join('\n');
}

const escapeXml = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('"', '&quot;');
