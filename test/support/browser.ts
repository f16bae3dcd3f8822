import { existsSync } from 'node:fs';
import { type Browser, chromium } from 'playwright-core';

const places = ['/usr/bin/chromium', '/usr/bin/chromium-browser', '/usr/bin/google-chrome'];

/** The system's Chromium, unless `LIMPET_TEST_CHROMIUM` names another one. */
export function findChromium(): string {
  const executablePath = process.env.LIMPET_TEST_CHROMIUM ?? places.find((place) => existsSync(place));
  if (executablePath === undefined) throw new Error('no Chromium: install the package chromium');
  return executablePath;
}

export function openBrowser(args: readonly string[] = []): Promise<Browser> {
  const executablePath = findChromium();
  // Chromium has no sandbox for root.
  return chromium.launch({ executablePath, args: [...args, ...(process.getuid?.() === 0 ? ['--no-sandbox'] : [])] });
}
