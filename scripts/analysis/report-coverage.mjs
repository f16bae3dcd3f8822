// Maps V8's counts of the built files to the source. Unit tests run packages/*/dist, and the processes of a cluster run the bundle.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { mergeScriptCovs } from '@bcoe/v8-coverage';
import { convert } from 'ast-v8-to-istanbul';
import libCoverage from 'istanbul-lib-coverage';
import libReport from 'istanbul-lib-report';
import reports from 'istanbul-reports';
import { parseAst } from 'vitest/node';

/** So many counts of a script are kept before they are added up. */
const unmergedMax = 100;

const lengths = new Map();

/** A loader such as tsx runs another text under the same URL. Its counts fit no source map, and would spoil those of other processes. */
function isRewritten({ url, functions: [{ functionName, ranges }] }) {
  if (!lengths.has(url)) {
    const file = url.startsWith('file:') ? new URL(url) : url;
    lengths.set(url, existsSync(file) ? readFileSync(file, 'utf8').length : null);
  }
  // Only a process's first counts of a script have its whole text as a range.
  return functionName === '' && ranges[0].startOffset === 0 && ranges[0].endOffset !== lengths.get(url);
}

/** The counts of all processes, by the URL of their script. */
function readCounts(folder) {
  const counts = new Map();
  for (const name of readdirSync(folder)) {
    // The last piece is empty, or a kill has cut it.
    const lines = readFileSync(join(folder, name), 'utf8').split('\n').slice(0, -1);
    const scripts = lines.flatMap((line) => JSON.parse(line).result);
    const rewritten = new Set(scripts.filter(isRewritten).map(({ scriptId }) => scriptId));
    for (const script of scripts.filter(({ scriptId }) => !rewritten.has(scriptId))) {
      const all = [...(counts.get(script.url) ?? []), script];
      counts.set(script.url, all.length > unmergedMax ? [mergeScriptCovs(all)] : all);
    }
  }
  return counts;
}

const builtFilesIn = (folder) =>
  readdirSync(folder, { recursive: true })
    .map((name) => resolve(folder, name))
    .filter((file) => /\.c?js$/.test(file) && existsSync(`${file}.map`));

/** Istanbul's coverage of each source of a built file. */
async function coverageOf(file, counts) {
  const [code, sourceMap] = [readFileSync(file, 'utf8'), JSON.parse(readFileSync(`${file}.map`, 'utf8'))];
  // The compiler leaves the output of a deleted source.
  if (!sourceMap.sources.some((source) => existsSync(resolve(dirname(file), source)))) return [];
  const url = pathToFileURL(file).href;
  const coverage = mergeScriptCovs(counts.get(url) ?? []) ?? { url, functions: [] };
  return Object.values(await convert({ code, sourceMap, coverage, ast: parseAst(code) }));
}

/** The ids of statements, functions or branches, by their line and their order in it. */
function idsByPlace(locations) {
  const ids = new Map();
  for (const [id, location] of Object.entries(locations)) {
    let place = String((location.loc ?? location).start.line);
    while (ids.has(place)) place += '+';
    ids.set(place, id);
  }
  return ids;
}

const add = (a, b = 0) => (Array.isArray(a) ? a.map((count, at) => add(count, b[at])) : a + b);

/** The compiler's maps and the bundler's differ in their columns, so Istanbul's own merge would list each statement twice. */
function addCounts(to, from) {
  for (const [counts, locations] of Object.entries({ s: 'statementMap', f: 'fnMap', b: 'branchMap' })) {
    const others = idsByPlace(from[locations]);
    for (const [place, id] of idsByPlace(to[locations]))
      to[counts][id] = add(to[counts][id], from[counts][others.get(place)]);
  }
}

/** Writes a page for each source file into `folder`, from the files in its `counts`. A file that no process has loaded is listed too. */
export async function reportCoverage(folder) {
  const counts = readCounts(join(folder, 'counts'));
  // The dashboard runs in a browser.
  const packages = readdirSync('packages').filter((name) => name !== 'dashboard');
  const sources = {};
  for (const file of packages.flatMap((name) => builtFilesIn(`packages/${name}/dist`)))
    for (const source of await coverageOf(file, counts)) sources[source.path] = source;
  for (const file of builtFilesIn('packages/limpet/bundle'))
    for (const source of await coverageOf(file, counts))
      if (source.path in sources) addCounts(sources[source.path], source);
  const coverageMap = libCoverage.createCoverageMap(sources);
  const context = libReport.createContext({ dir: folder, coverageMap });
  for (const name of ['html', 'json', 'text-summary']) reports.create(name).execute(context);
}
