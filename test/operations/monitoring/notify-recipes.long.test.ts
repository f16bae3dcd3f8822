import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';

const page = readFileSync(new URL('../../../docs/notifications.md', import.meta.url), 'utf8');
const recipeOf = (heading: string): string =>
  new RegExp(`### ${heading}\n.*?--notify '(.*?)'\n`, 's').exec(page)?.[1] ?? '';

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("the manual's commands deliver a message to ntfy, by mail and to Slack", async () => {
  const posts = new Map<string | undefined, { readonly headers: object; readonly body: string }>();
  const commandLines: string[] = [];
  const watchCurl = (): number => commandLines.push(execFileSync('ps', ['-Awwo', 'args'], { encoding: 'utf8' }));
  await using web = createHttpServer(async (req, res) => {
    watchCurl();
    posts.set(req.url, { headers: req.headers, body: await text(req) });
    res.end();
  });
  const mail: string[] = [];
  await using smtp = createServer((socket) => {
    const replies: Record<string, string> = {
      EHLO: '250-mock\r\n250 AUTH PLAIN',
      AUTH: '334 ',
      DATA: '354 go on',
      QUIT: '221 bye',
    };
    watchCurl();
    socket.write('220 mock\r\n');
    createInterface({ input: socket, crlfDelay: Number.POSITIVE_INFINITY }).on('line', (line) => {
      const isData = mail.includes('DATA') && !mail.includes('.') && line !== '.';
      const reply = mail.at(-1) === 'AUTH PLAIN' ? '235 ok' : (replies[line.slice(0, 4)] ?? '250 ok');
      mail.push(line);
      if (!isData) socket.write(`${reply}\r\n`);
    });
  });
  const [webAt, smtpAt] = [await listen(web), await listen(smtp)];

  // The site's name needs quoting in JSON.
  const name = 'shop "1" $HOME';
  const folder = join(temporaryFolder(), name);
  mkdirSync(join(folder, 'public'), { recursive: true });
  const variables = [`NTFY_URL=http://${webAt}/topic`, `SLACK_URL=http://${webAt}/hook`, `SMTP_URL=smtp://${smtpAt}`];
  writeFileSync(
    join(folder, '.env'),
    [...variables, String.raw`SMTP_LOGIN=ann:two words\"\\%s`, 'MAIL_TO=ann@shop.example'].join('\n'),
  );
  const configure = (notify: string): void =>
    writeFileSync(join(folder, 'limpet.config.json'), JSON.stringify({ notify }));
  configure('true');
  const cluster = await startCluster({ app: null, folder, flags: ['--static', 'public', '--env-file', '.env'] });
  for (const heading of ['ntfy', 'Mail', 'Slack']) {
    configure(recipeOf(heading));
    await operate(cluster, 'reload');
    await operate(cluster, 'notify', '--test');
  }

  expect(commandLines.map((lines) => /^curl -fsS /m.test(lines))).toEqual([true, true, true]);
  expect([webAt, 'ann:two words'].filter((secret) => commandLines.join().includes(secret))).toEqual([]);
  const subject = `${name}: this is a test`;
  const lines = [`${subject}.`, 'Notifications reach you. Visitors are not affected.'];
  const body = `${lines.join('\n')}\n`;
  expect(posts.get('/topic')).toMatchObject({ headers: { title: subject }, body: body.trimEnd() });
  expect(posts.get('/hook')?.headers).toMatchObject({ 'content-type': 'application/json' });
  expect(JSON.parse(posts.get('/hook')?.body ?? '')).toEqual({ text: body });
  expect(mail.slice(2)).toEqual([
    ...[btoa('\0ann\0two words"\\%s'), 'MAIL FROM:<ann@shop.example>', 'RCPT TO:<ann@shop.example>', 'DATA'],
    ...['From: ann@shop.example', 'To: ann@shop.example', `Subject: ${subject}`, '', ...lines, '.', 'QUIT'],
  ]);
});
