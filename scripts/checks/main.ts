// `npm run test:all [-- <part> …]`: runs the parts of parts.ts in their order, goes on after a failure, and ends with `N passed, N failed`.
// `--ci` runs those of `.ci/run`, `--list` says what each part does and needs. A skipped test counts as failed.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { stripVTControlCharacters } from 'node:util';
import type { JsonTestResults } from 'vitest/node';
import { ciParts, otherParts, type Part } from './parts.ts';
import { findMissing, installPrograms } from './programs.ts';

/** The limit ends what hangs, not what is slow. */
const partMsMax = 3 * 60 * 60_000;
/** This many lines of a test's error are repeated, so that the end of the output shows what went wrong. */
const errorLinesMax = 12;
/** This many of the slowest files are listed at the end. */
const slowestMax = 20;
const out = resolve('.ci/out');
const parts = { ...ciParts, ...otherParts };

interface TimedFile {
  readonly path: string;
  readonly seconds: number;
}

interface PartResult {
  readonly files?: readonly TimedFile[];
  readonly passed: number;
  readonly failures: readonly string[];
  /** Why this machine cannot run the part. */
  readonly skipped?: string;
}

interface TimedPart extends PartResult {
  readonly name: string;
  readonly seconds: number;
}

const failed = (why: string): PartResult => ({ passed: 0, failures: [why] });

function readVitestReport(path: string): PartResult {
  const { testResults }: JsonTestResults = JSON.parse(readFileSync(path, 'utf8'));
  const tests = testResults.flatMap(({ assertionResults }) => assertionResults);
  const failures = tests
    .filter(({ status }) => status !== 'passed')
    .map(({ fullName, status, failureMessages }) => {
      const lines = stripVTControlCharacters(failureMessages?.join('\n') ?? '').split('\n');
      const own = lines.filter((line) => line.trim() !== '' && !/^\s+at .*(?:\/node_modules\/|new Promise)/.test(line));
      return [`${fullName} (${status})`, ...own.slice(0, errorLinesMax)].join('\n      ');
    });
  const brokenFiles = testResults.filter(({ message }) => message).map(({ name, message }) => `${name}: ${message}`);
  const files = testResults.map(({ name, startTime, endTime }) => ({
    path: relative('.', name),
    seconds: (endTime - startTime) / 1_000,
  }));
  return { files, passed: tests.length - failures.length, failures: [...failures, ...brokenFiles] };
}

/** Returns the probe's output if the probe fails. */
async function findObstacle(probe: string): Promise<string | null> {
  const child = spawn('bash', ['-c', `exec 2>&1; ${probe}`], { stdio: ['ignore', 'pipe', 'inherit'] });
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  return code === 0 ? null : output.trim();
}

async function runPart(name: string, part: Part): Promise<PartResult> {
  const { command, isVitest, needs = [], probe } = part;
  const obstacle = probe === undefined ? null : await findObstacle(probe);
  if (obstacle !== null) return { passed: 0, failures: [], skipped: obstacle };
  const missing = findMissing(needs);
  if (missing.length > 0) return failed(`not run: install ${missing.join(', ')} (names of Debian)`);
  const report = `${out}/${name}.json`;
  rmSync(report, { force: true });
  const line = isVitest ? `${command} --reporter=default --reporter=json --outputFile.json='${report}'` : command;
  const child = spawn('bash', ['-c', line], {
    env: { ...process.env, OUT: '.ci/out' },
    stdio: ['ignore', 'inherit', 'inherit'],
    timeout: partMsMax,
  });
  const [code, signal] = await once(child, 'exit');
  let result: PartResult = { passed: Number(code === 0), failures: [] };
  try {
    if (isVitest) result = readVitestReport(report);
  } catch (error) {
    return failed(`no report of its tests: ${error}`);
  }
  return code === 0 || result.failures.length > 0 ? result : { ...result, failures: [`exit code ${code ?? signal}`] };
}

async function timePart(name: string, part: Part): Promise<TimedPart> {
  const began = process.uptime();
  console.log(`\n=== ${name}: ${part.about} (at ${Math.round(began)} s)`);
  const result = await runPart(name, part);
  const seconds = process.uptime() - began;
  console.log(`=== ${name} took ${Math.round(seconds)} s`);
  return { ...result, name, seconds };
}

function chooseParts(words: readonly string[]): readonly (readonly [string, Part])[] {
  const names = words.flatMap((word) => (word === '--ci' ? Object.keys(ciParts) : [word]));
  const unknown = names.filter((name) => !Object.hasOwn(parts, name));
  if (unknown.length === 0)
    return words.length === 0
      ? Object.entries(otherParts)
      : Object.entries(parts).filter(([name]) => names.includes(name));
  for (const [name, { about, needs = [] }] of Object.entries(parts))
    console.log(
      `${name.padEnd(14)}${name in ciParts ? 'in CI: ' : ''}${about}${needs.length > 0 ? ` [${needs.join(', ')}]` : ''}`,
    );
  if (unknown.join() === '--list') process.exit(0);
  console.error(`\nthere is no part ${unknown.join(', ')}; choose among those above`);
  process.exit(2);
}

const chosen = chooseParts(process.argv.slice(2));
mkdirSync(out, { recursive: true });
installPrograms(chosen.flatMap(([, { needs = [] }]) => needs));

const started: Promise<TimedPart>[] = [];
for (const [name, part] of chosen) {
  const running = timePart(name, part);
  started.push(running);
  if (!part.isBackground) await running;
}
const results = await Promise.all(started);
const timedFiles = results.flatMap(({ name, files = [] }) => files.map((file) => ({ ...file, name })));
if (timedFiles.length > 0) console.log('\n=== the slowest files');
for (const { name, seconds, path } of timedFiles.sort((a, b) => b.seconds - a.seconds).slice(0, slowestMax))
  console.log(`${name.padEnd(14)}${seconds.toFixed(0).padStart(5)} s  ${path}`);
console.log('\n=== the parts');
for (const { name, seconds, passed, failures, skipped } of results) {
  const outcome =
    skipped === undefined ? `${failures.length > 0 ? 'FAILED' : 'ok'} (${passed})` : `SKIPPED: ${skipped}`;
  console.log(`${name.padEnd(14)}${seconds.toFixed(0).padStart(5)} s  ${outcome}`);
  for (const failure of failures) console.log(`  failed: ${failure}`);
}
console.log(`${'total'.padEnd(14)}${process.uptime().toFixed(0).padStart(5)} s`);
const failures = results.flatMap((result) => result.failures).length;
const skipped = results.filter((result) => result.skipped !== undefined).map(({ name }) => `, ${name} skipped`);
console.log(`${results.reduce((sum, { passed }) => sum + passed, 0)} passed, ${failures} failed${skipped.join('')}`);
process.exitCode = failures === 0 ? 0 : 1;
