// Sums vitest's JSON reports for .ci/run: names what failed, counts a skipped test as failed, and ends with
// `N passed, N failed` on a line of its own. `--step name=0|1` adds the exit code of another step.
import { readFileSync } from 'node:fs';
import { stripVTControlCharacters } from 'node:util';

/** This many lines of a test's error are repeated, so that the end of the output shows what went wrong. */
const linesMax = 12;

let passed = 0;
let failed = 0;
const fail = (text, errors = []) => {
  failed += 1;
  console.log(`  failed: ${text}`);
  const lines = stripVTControlCharacters(errors.join('\n')).split('\n');
  const own = lines.filter((line) => line.trim() !== '' && !/^\s+at .*(?:\/node_modules\/|new Promise)/.test(line));
  for (const line of own.slice(0, linesMax)) console.log(`    ${line}`);
};

function countReport(path) {
  let report;
  try {
    report = JSON.parse(readFileSync(path, 'utf8'));
  } catch (error) {
    return fail(`no report ${path}: ${error.message}`);
  }
  for (const file of report.testResults) {
    for (const test of file.assertionResults) {
      if (test.status === 'passed') passed += 1;
      else fail(`${test.fullName} (${test.status})`, test.failureMessages);
    }
    // A file that could not be loaded has no tests and would else go unnoticed.
    if (file.status === 'failed' && file.assertionResults.length === 0) fail(`${file.name}: ${file.message}`);
  }
  if (report.testResults.length === 0) fail(`${path}: no test ran`);
}

const args = process.argv.slice(2);
for (let i = 0; i < args.length; i += 1) {
  if (args[i] !== '--step') {
    countReport(args[i]);
    continue;
  }
  i += 1;
  const [, name, code] = /^(.*)=(\d+)$/.exec(args[i]) ?? [null, args[i], '1'];
  if (code === '0') passed += 1;
  else fail(`${name} (exit code ${code})`);
}
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
