import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readErrorPages } from '@limpet/config';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { get, raw, TestCluster } from '../../testing/harness.ts';
import { renderPage, SitePages } from './page.ts';

function folderWith(files: Readonly<Record<string, string | Buffer>>): string {
  const folder = mkdtempSync(join(tmpdir(), 'pages-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  for (const [name, content] of Object.entries(files)) writeFileSync(join(folder, name), content);
  return folder;
}

describe("Limpet's own page", () => {
  test.each([
    ['LIMPET_REFUSED', 'not-executed', 'was not carried out'],
    ['LIMPET_NO_NODE', 'not-executed', 'was not carried out'],
    ['LIMPET_UNKNOWN', 'unknown', 'may have been carried out'],
    ['LIMPET_EXECUTED', 'executed', 'was carried out'],
    ['LIMPET_STORE_FULL', 'full', 'was not saved'],
    ['LIMPET_GONE', 'gone', 'sign in again'],
  ] as const)(
    "tells a visitor what %s means for their last step, without an operator's words",
    (code, outcome, words) => {
      const html = String(renderPage(code, { accept: 'text/html', outcome, method: 'POST' }).body);
      expect(html).toContain(words);
      expect(html.replace(code, '')).not.toMatch(/node|cluster|worker|executed|gateway|redis|--/i);
    },
  );

  test.each([
    ['LIMPET_REFUSED', 'not-executed'],
    ['LIMPET_NO_ANSWER', 'unknown'],
    ['LIMPET_UNKNOWN', 'unknown'],
    ['LIMPET_EXECUTED', 'executed'],
    ['LIMPET_STORE_FULL', 'full'],
    ['LIMPET_NOT_KEPT', 'too-large'],
    ['LIMPET_OVERTAKEN', 'overtaken'],
    ['LIMPET_GONE', 'gone'],
  ] as const)(
    'says nothing of the last step if a GET meets %s, because it may follow a saved form',
    (code, outcome) => {
      expect(String(renderPage(code, { accept: 'text/html', outcome, method: 'GET' }).body)).not.toMatch(
        /step|saved|repeat|try again/,
      );
      expect(String(renderPage(code, { accept: '*/*', outcome, method: 'GET' }).body)).not.toMatch(/your last/i);
    },
  );

  test('knows the method of the request that has failed', async () => {
    const cluster = new TestCluster({ nodes: 1 });
    onTestFinished(() => cluster.close());
    const port = await cluster.start(
      (_, response) => void response.writeHead(503, { 'limpet-verdict': 'store-full' }).end(),
    );
    const ask = async (method: string): Promise<string> =>
      (await raw(port, get('/', ['Accept: text/html'], method))).body;
    expect(await ask('POST')).toContain('Your last step was not saved');
    expect(await ask('GET')).toContain('This page cannot be shown right now');
  });

  test('escapes what it quotes of a request', () => {
    const { body } = renderPage('LIMPET_METHOD', { accept: 'text/html', detail: { method: '<script>' } });
    expect(String(body)).toContain('&#60;script&#62;');
  });
});

describe("the site's own pages", () => {
  test("replace Limpet's page for a browser, and neither the JSON nor the app's own error", async () => {
    const errorPages = folderWith({ '503.html': 'Back soon', '500.html': 'not for the app' });
    const cluster = new TestCluster({ nodes: 1, welcome: { errorPages, deadlineMs: 1 } });
    onTestFinished(() => cluster.close());
    const port = await cluster.start((_, response) => void response.writeHead(500, { 'content-length': 3 }).end('app'));
    expect((await raw(port, get('/', ['Accept: text/html']))).body).toBe('app');
    for (const worker of cluster.workers.values()) worker.die();
    cluster.publishWithout(cluster.view.ring);
    await vi.waitUntil(async () => (await raw(port, get('/'))).status === 503);
    const page = await raw(port, get('/', ['Accept: text/html', 'Content-Length: 0'], 'POST'));
    expect([page.status, page.body]).toEqual([503, 'Back soon']);
    expect(page.head).toMatch(/no-store\r\nlimpet-outcome: not-executed\r\nRetry-After: 1/);
    expect((await raw(port, get('/', ['Accept: text/html'], 'HEAD'))).body).toBe('');
    expect(JSON.parse((await raw(port, get('/'))).body)).toMatchObject({ code: 'LIMPET_NO_NODE' });
  });

  test('are chosen by the most specific name, in any case', () => {
    const pages = new SitePages(folderWith({ '502.HTML': 'a', '50x.html': 'b', '4XX.htm': 'c', 'index.html': 'd' }));
    expect([502, 503, 429, 510].map((status) => pages.find(status)?.toString())).toEqual(['a', 'b', 'c', undefined]);
  });

  test.each([
    [Buffer.from('\ufeffGrüße\r\n'), 'text/html; charset=utf-8'],
    [Buffer.from('<meta charset="latin1">Grüße', 'latin1'), 'text/html'],
  ])('are sent as they were saved, and only UTF-8 gets a charset (%#)', (bytes, type) => {
    const sitePages = new SitePages(folderWith({ '502.html': bytes }));
    const { body, lines } = renderPage('LIMPET_UNKNOWN', { accept: 'text/html', sitePages });
    expect([body, lines[1], lines[3]]).toEqual([bytes, type, String(bytes.length)]);
  });

  test('follow an edit, and outlast their folder', () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const folder = folderWith({ '502.html': 'old' });
    const pages = new SitePages(folder);
    for (const change of [
      () => writeFileSync(join(folder, '502.html'), 'new'),
      () => rmSync(folder, { recursive: true }),
    ]) {
      change();
      vi.advanceTimersByTime(1_000);
      expect(String(pages.find(502))).toBe('new');
    }
  });

  test('are refused with the reason if the folder is unusable', () => {
    const folder = folderWith({ 'error.html': '' });
    expect(() => readErrorPages(folder)).toThrow('it has no error page');
    expect(() => readErrorPages(join(folder, 'missing'))).toThrow('it does not exist');
    expect(() => readErrorPages(join(folder, 'error.html'))).toThrow('it is not a folder');
    mkdirSync(join(folder, '502.html'));
    expect(() => readErrorPages(folder)).toThrow('502.html is not a file');
    expect(() => readErrorPages(folderWith({ '5xx.html': Buffer.alloc(1024 * 1024 + 1) }))).toThrow(
      'larger than 1 MiB',
    );
  });
});
