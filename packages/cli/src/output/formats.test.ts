import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { ClusterLog, StartFacts } from './cluster-log.ts';
import { withPriorities } from './journal-log.ts';
import { openJsonLog } from './json-log.ts';
import { LineWriter } from './line-writer.ts';
import { withRawOutput } from './raw-log.ts';

type Format = (writer: LineWriter) => ClusterLog;
const json: Format = (writer) => openJsonLog(writer, {} as StartFacts);
const raw: Format = (writer) => withRawOutput(json(writer), writer);
const journal: Format = (writer) => withPriorities(raw(writer), writer);

/** What Limpet prints when a worker has printed these lines. */
async function print(format: Format, ...lines: readonly string[]): Promise<readonly string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-test-'));
  const fd = openSync(join(folder, 'output'), 'w');
  const log = format(new LineWriter(fd));
  for (const line of lines) log.event({ kind: 'output', node: 'n1', line });
  const read = (): readonly string[] => readFileSync(join(folder, 'output'), 'utf8').split('\n').slice(0, -1);
  await expect.poll(read).toHaveLength(lines.length);
  const printed = read();
  closeSync(fd);
  rmSync(folder, { recursive: true });
  return printed;
}

const pinoError = '{"level":50,"time":1,"order":7,"err":{"message":"declined"},"msg":"payment failed"}';

describe('--log json', () => {
  test("has the level and the fields of the app's JSON line, and the whole line in msg", async () => {
    const [line = ''] = await print(json, pinoError);
    const fields = { order: 7, err: { message: 'declined' } };
    expect(JSON.parse(line)).toEqual({
      level: 'error',
      time: expect.any(String),
      node: 'n1',
      msg: pinoError,
      ...fields,
    });
  });

  test.each([
    ['{"level":"warn","message":"slow"}', 'warn'],
    ['{"severity":"CRITICAL"}', 'error'],
    ['{"log.level":"debug"}', 'debug'],
    ['{"level":{"a":1}}', 'info'],
    ['{not JSON', 'info'],
  ])('gives %s the level %s', async (written, level) => {
    const [line = ''] = await print(json, written);
    expect(JSON.parse(line)).toMatchObject({ level, msg: written });
  });

  test("does not let the app's line pass for one of Limpet's", async () => {
    const [line = ''] = await print(json, '{"event":"ready","node":"b1"}');
    expect(JSON.parse(line)).toMatchObject({ node: 'n1' });
    expect(JSON.parse(line)).not.toHaveProperty('event');
  });

  test('keeps a line that is nested too deeply to be written again', async () => {
    const written = `{"a":${'['.repeat(100_000)}${']'.repeat(100_000)}}`;
    const [line = ''] = await print(json, written);
    expect(JSON.parse(line).msg).toBe(written);
  });
});

describe('--log raw', () => {
  test("passes the app's lines unchanged, and formats the worker's own", async () => {
    const written = [pinoError, '', '  \u001b[31mred\u001b[0m\tK\u00e4se'];
    const printed = await print(raw, ...written, 'limpet: a note');
    expect(printed.slice(0, -1)).toEqual(written);
    expect(JSON.parse(printed.at(-1) ?? '')).toMatchObject({ node: 'n1', msg: 'limpet: a note' });
  });

  test("passes a job's lines unchanged, and no balancer's", () => {
    const written: string[] = [];
    const log = withRawOutput({ event() {} } as unknown as ClusterLog, { write: (text) => void written.push(text) });
    for (const node of ['j1', 'b1']) log.event({ kind: 'output', node, line: `from ${node}` });
    expect(written).toEqual(['from j1\n']);
  });

  test('gives each line its priority in the journal, and keeps a priority that the app has written', async () => {
    const written = [pinoError, 'TypeError: no', '    at here', 'fine', '<2>the disk burns'];
    expect(await print(journal, ...written)).toEqual([
      `<3>${pinoError}`,
      '<3>TypeError: no',
      '<3>    at here',
      '<6>fine',
      '<2>the disk burns',
    ]);
  });
});
