#!/usr/bin/env node
import { findLateKill, formatKill, killLater, refuseKill } from './load/kill.ts';
import { findTarget, loadHelp, readOptions, refuseTarget } from './load/options.ts';
import { formatJson, formatPlan, formatReport, isIntact } from './load/report.ts';
import { runLoad } from './load/run.ts';
import { print, printTable, showProgress } from './terminal.ts';

async function main(): Promise<number> {
  const read = readOptions(process.argv.slice(2));
  if (read.kind === 'help') {
    print(loadHelp);
    return 0;
  }
  if (read.kind === 'wrong') {
    for (const problem of read.problems) console.error(`load: ${problem}`);
    return 2;
  }
  const { options } = read;
  const url = await findTarget(options.url, options.runDir);
  const { kill, runDir, duration } = options;
  const refused = (await refuseTarget(url)) ?? (kill === undefined ? null : await refuseKill(runDir, kill));
  if (refused !== null) {
    console.error(`load: ${refused}`);
    return 1;
  }
  if (!options.json) print(formatPlan(options, url));
  const ended = new AbortController();
  const killing = kill === undefined ? null : killLater(runDir, kill, duration * 500, ended.signal);
  const result = await runLoad(options, url, {
    onStop: stopOnInterrupt,
    onProgress: options.json ? undefined : showProgress,
    onLoadEnd: () => ended.abort(),
    killing,
  });
  const killed = await killing;
  const report = typeof killed === 'string' ? null : killed;
  const problem = typeof killed === 'string' ? killed : killed && findLateKill(killed, result.lastResponseAt);
  if (problem !== null) console.error(`load: ${problem}`);
  if (options.json) console.log(formatJson(result, report));
  else {
    printTable(result.table);
    print([...(report === null || problem !== null ? [] : [formatKill(report)]), formatReport(result)].join('\n'));
  }
  return isIntact(result.tally) && problem === null ? 0 : 1;
}

/** Ctrl-C ends the load and prints the report; a second one exits at once. Under npm each signal arrives twice within a millisecond. */
function stopOnInterrupt(stop: () => void): void {
  let firstAt: number | null = null;
  process.on('SIGINT', () => {
    firstAt ??= performance.now();
    if (performance.now() - firstAt > 1_000) process.exit(130);
    stop();
  });
}

process.exitCode = await main();
