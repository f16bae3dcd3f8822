// The wait for a page and its files in Chromium, on a throttled line and with an empty cache. LOADS sets how often each side is loaded.
import { openBrowser } from '../../../test/support/browser.ts';
import { percentile, printTable } from '../cluster.mjs';

const loads = Number(process.env.LOADS ?? 7);

/** The first is the line of Lighthouse's mobile test. */
const lines = {
  'slow 4G': { megabits: 1.6, latencyMs: 150 },
  'fast 4G': { megabits: 9, latencyMs: 60 },
};

/** The time until the load event, and the bytes of the bodies as sent and as decoded. */
async function load(browser, url, files, { megabits, latencyMs }) {
  const context = await browser.newContext();
  try {
    const page = await context.newPage();
    const devTools = await context.newCDPSession(page);
    const bytesPerSecond = (megabits * 1e6) / 8;
    await devTools.send('Network.enable');
    await devTools.send('Network.emulateNetworkConditions', {
      offline: false,
      latency: latencyMs,
      downloadThroughput: bytesPerSecond,
      uploadThroughput: bytesPerSecond,
    });
    const errors = [];
    page.on('pageerror', (error) => errors.push(error));
    await page.goto(url);
    if (errors.length > 0) throw errors[0];
    return await page.evaluate((paths) => {
      const [navigation] = performance.getEntriesByType('navigation');
      const all = paths.flatMap((path) => performance.getEntriesByName(new URL(path, navigation.name).href));
      if (all.length === 0 || all.some((one) => one.decodedBodySize === 0)) throw new Error('a file has not loaded');
      const [sent, decoded] = ['encodedBodySize', 'decodedBodySize'].map((size) => [
        navigation[size],
        all.reduce((bytes, one) => bytes + one[size], 0),
      ]);
      return { ms: navigation.loadEventStart, sent, decoded };
    }, files);
  } finally {
    await context.close();
  }
}

const kilobytes = (sizes) => `${sizes.map((bytes) => Math.round(bytes / 1_000)).join(' + ')} KB`;

function describe(results) {
  const times = results.map(({ ms }) => ms / 1_000);
  const [median, least, most] = [0.5, 1e-9, 1].map((share) => percentile(times, share).toFixed(2));
  const { sent, decoded } = results.at(-1);
  return `${median} s (${least} to ${most}), ${kilobytes(sent)} for ${kilobytes(decoded)}`;
}

export async function measureWaits(sides, files) {
  const browser = await openBrowser(['--ignore-certificate-errors']);
  try {
    for (const [name, line] of Object.entries(lines)) {
      const results = sides.map(() => []);
      for (let turn = 0; turn < loads; turn += 1)
        for (const [at, { url }] of sides.entries()) results[at].push(await load(browser, url, files, line));
      printTable(
        `the page and its files in Chromium, ${name} (${line.megabits} Mbit/s, ${line.latencyMs} ms): median of ${loads} loads`,
        sides.map((side, at) => [side.name, describe(results[at])]),
      );
    }
  } finally {
    await browser.close();
  }
}
