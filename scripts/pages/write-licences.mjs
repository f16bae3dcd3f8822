// Writes packages/limpet/LICENCES.md from package-lock.json; test/repository/licences-page.test.ts compares.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { bundledPackages } from '../build/bundled-packages.mjs';

const fileOf = (path) => fileURLToPath(new URL(`../../${path}`, import.meta.url));

/** The runtime dependencies of limpet, or the packages `names`, with all that these need. `packages` comes from the lock file. */
export function dependenciesOf(packages, names = undefined) {
  const found = new Map();
  const visit = (folder, needed = Object.keys(packages[folder].dependencies ?? {})) => {
    for (const name of needed) {
      const place = find(packages, folder, name);
      if (packages[place].link) visit(packages[place].resolved);
      else if (!found.has(place)) {
        found.set(place, {
          name: packages[place].name ?? name,
          place,
          licence: packages[place].license ?? 'none stated',
        });
        visit(place);
      }
    }
  };
  visit('packages/limpet', names);
  return [...found.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Resolves as Node does: beside the dependent package first, then in the parent folders. */
function find(packages, folder, name) {
  for (let at = folder; ; at = at.includes('/') ? at.slice(0, at.lastIndexOf('/')) : '') {
    const place = `${at === '' ? '' : `${at}/`}node_modules/${name}`;
    if (packages[place]) return place;
    if (at === '') throw new Error(`package-lock.json does not say where ${folder} finds ${name}`);
  }
}

export const readLock = () => JSON.parse(readFileSync(fileOf('package-lock.json'), 'utf8')).packages;

function licenceOf({ name, place }) {
  const file = readdirSync(fileOf(place)).find((one) => /^licen[cs]e/i.test(one));
  const text = readFileSync(fileOf(`${place}/${file}`), 'utf8').replace(/[ \r]+$/gm, '');
  return `### [${name}](https://www.npmjs.com/package/${name})\n\n\`\`\`text\n${text.trim()}\n\`\`\``;
}

export function licencesPage(packages) {
  const rows = dependenciesOf(packages).map(
    ({ name, licence }) => `| [${name}](https://www.npmjs.com/package/${name}) | ${licence} |`,
  );
  return `# Licences

Limpet is under the [MIT licence](../../LICENSE). With it come these ${rows.length} packages; the page is written by \`npm run docs\`, and a test
compares it and refuses a licence that asks for more than to be named.

| package | licence |
|---|---|
${rows.join('\n')}

What the dashboard is built from, Preact and a typeface (OFL-1.1) among it, has its licences beside it in the package, in
\`node_modules/limpet/packages/dashboard/dist/\`.

## Bundled packages

Limpet's own files contain code from these packages.

${dependenciesOf(packages, bundledPackages).map(licenceOf).join('\n\n')}
`;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  writeFileSync(fileOf('packages/limpet/LICENCES.md'), licencesPage(readLock()));
