import { setTimeout as sleep } from 'node:timers/promises';
import { corpus, describeVerdict, type Row } from '../../test/http/parsing/corpus.ts';
import { methodsWithFramings, namedInConnection } from '../../test/http/parsing/mutations.ts';
import { respondWithTarget } from '../../test/http/rig/recording-upstream.ts';
import { RawClient, Rig } from '../../test/http/rig/rig.ts';
import { type ReadRequest, readRequests, tokensOf, valuesOf } from '../../test/http/rig/strict-reader.ts';
import { type Contender, peerNames, startPeer } from './conformance-peers.ts';

/**
 * `npm run conformance`: the raw inputs of test/http through the balancer, and, with `--against`, through nginx, HAProxy and
 * http-proxy-3 too, or those named (`--against nginx,haproxy`). A proxy that is not installed is reported and skipped.
 * Prints the outcomes, and a table of the inputs that any proxy handles wrongly. With `--show NAME`, the bytes of
 * one input instead: what each upstream got and what the client got. Exit 1 if the balancer treats one as not required,
 * whatever the others do.
 */

/** The outcome of an input. Only `forwarded` and `answered` (by the proxy itself) can be correct. */
type Ending =
  | { readonly kind: 'forwarded' }
  | { readonly kind: 'answered'; readonly status: number }
  | { readonly kind: 'closed without an answer' }
  | { readonly kind: 'unanswered' }
  | { readonly kind: 'changed'; readonly why: Change }
  | { readonly kind: 'victim' };

type Change =
  | 'malformed at the worker'
  | 'forwarded, and is no request'
  | 'forwarded as another request'
  | 'fields of one connection forwarded';

/**
 * Time is counted in polls at this interval. All received data is read between two polls, so a machine that stalls
 * for seconds does not make a proxy appear unresponsive.
 */
const lookMs = 20;

/** The number of polls to wait for more data after a response. It affects only the speed of this program. */
const quietLooks = 8;

/** The number of polls to wait for a response. A slow proxy must not appear unresponsive. */
const timeoutLooks = 100;

async function startBalancer(): Promise<Contender> {
  const rig = await Rig.start();
  return { name: 'Limpet', port: rig.port, upstream: rig.upstream, close: () => rig.close() };
}

/** The parts of a request that every proxy must pass to the worker. */
function sense({ method, target, fields, body }: ReadRequest): string {
  const absolute = /^https?:\/\/([^/?]*)(.*)$/i.exec(target);
  const rest = absolute?.[2] ?? target;
  const host = absolute?.[1] ?? valuesOf(fields, 'host')[0] ?? '';
  return JSON.stringify([method, rest.startsWith('/') ? rest : `/${rest}`, host, body]);
}

/** Every proxy sets these fields for its own connection, so they may appear even if Connection names them. */
const writtenAnew = ['close', 'keep-alive', 'host', 'content-length', 'transfer-encoding'];

/** Whether a hop-by-hop field was forwarded with the client's value. */
function isOverheard(got: ReadRequest, sent: ReadRequest): boolean {
  const named = tokensOf(sent.fields, 'connection').filter((name) => !writtenAnew.includes(name));
  // A proxy may offer the upgrade again on the next hop, unless the client uses HTTP/1.0.
  const isOffered = sent.version === '1.1' && tokensOf(got.fields, 'connection').includes('upgrade');
  return named.some(
    (name) =>
      (name !== 'upgrade' || !isOffered) &&
      valuesOf(sent.fields, name).some((value) => valuesOf(got.fields, name).some((theirs) => theirs.includes(value))),
  );
}

function explainChange(got: ReadRequest, sent: ReadRequest | undefined): Change | null {
  if (sent === undefined) return 'forwarded, and is no request';
  if (sense(got) !== sense(sent) && valuesOf(sent.fields, 'host').length > 0) return 'forwarded as another request';
  return isOverheard(got, sent) ? 'fields of one connection forwarded' : null;
}

/** Sends the input, and waits for the responses and the forwarded requests. */
async function sendInput({ port, upstream }: Contender, text: string): Promise<RawClient> {
  const client = new RawClient(port);
  client.methods.push(...readRequests(text).requests.map(({ method }) => method));
  client.send(text);
  let bytes = 0;
  for (let looks = 0; !client.isClosed && looks < (client.text === '' ? timeoutLooks : quietLooks); looks++) {
    await sleep(lookMs);
    const now = client.text.length + upstream.bytes.length;
    if (now !== bytes) looks = 0;
    bytes = now;
  }
  return client;
}

async function examine(contender: Contender, [, text]: Row): Promise<Ending> {
  const { upstream, port } = contender;
  upstream.forget();
  upstream.script = respondWithTarget;
  const client = await sendInput(contender, text);
  const { isClosed } = client;
  client.socket.destroy();
  const sent = readRequests(text).requests;
  // A proxy that ignores an upgrade reads the bytes after it as further requests.
  const unchanged = readRequests(text.replace(/^Upgrade: websocket/im, 'Upgrade: none')).requests;
  const got = [...upstream.requests];
  const malformed = upstream.connections.find(({ fault }) => fault !== null);
  const victim = new RawClient(port);
  victim.send('GET /victim HTTP/1.1\r\nHost: v\r\nCookie: secret=1\r\nConnection: close\r\n\r\n');
  for (let looks = 0; !victim.isClosed && victim.responses.finals.length === 0 && looks < timeoutLooks; looks++)
    await sleep(lookMs);
  victim.socket.destroy();
  if (malformed !== undefined) return { kind: 'changed', why: 'malformed at the worker' };
  const theirs = upstream.requests.at(-1);
  if (victim.responses.finals[0]?.body !== 'GET /victim' || theirs?.target !== '/victim') return { kind: 'victim' };
  for (const [at, request] of got.entries()) {
    const why = explainChange(request, sent[at] ?? unchanged[at]);
    if (why !== null) return { kind: 'changed', why };
  }
  if (got.length > 0) return { kind: 'forwarded' };
  const status = client.responses.finals[0]?.status ?? Number(/^HTTP\/1\.[01] (\d{3})/.exec(client.text)?.[1] ?? 0);
  if (status >= 200) return { kind: 'answered', status };
  return { kind: isClosed ? 'closed without an answer' : 'unanswered' };
}

/** Prints the bytes of one input on both sides of each proxy. */
async function show(contender: Contender, text: string): Promise<void> {
  contender.upstream.forget();
  const client = await sendInput(contender, text);
  client.socket.destroy();
  console.log(`${contender.name}\n  upstream got ${JSON.stringify(contender.upstream.bytes.slice(0, 2_000))}`);
  for (const { fault } of contender.upstream.connections) if (fault !== null) console.log(`  its fault: ${fault}`);
  console.log(`  client got   ${JSON.stringify(client.text.slice(0, 400))}${client.isClosed ? ', then the end' : ''}`);
}

function isRequired(ending: Ending, [, , verdict]: Row): boolean {
  if (verdict === 'served') return ending.kind === 'forwarded';
  // A proxy may leave the response to the worker.
  if (verdict === 'answered') return ending.kind === 'forwarded' || (ending.kind === 'answered' && ending.status < 300);
  return ending.kind === 'answered' && ending.status >= 400;
}

/** Classifies an outcome that differs from the required one. */
function classify(ending: Ending): string {
  switch (ending.kind) {
    case 'forwarded':
      return 'forwarded as it is, to be refused';
    case 'answered':
      return 'refused, to be forwarded';
    default:
      return describe(ending);
  }
}

function describe(ending: Ending): string {
  switch (ending.kind) {
    case 'answered':
      return String(ending.status);
    case 'changed':
      return ending.why;
    case 'victim':
      return "**the next user's request was harmed**";
    default:
      return ending.kind;
  }
}

/** The number of names shown for inputs that all proxies treat alike. */
const namesShown = 6;

function tableLine([cells, names]: readonly [string, readonly string[]]): string {
  const more = names.length > namesShown ? ` and ${names.length - namesShown} more` : '';
  return `| ${names.slice(0, namesShown).join('; ')}${more} | ${cells} |`;
}

/** The value after this option, if it is there and not an option itself. */
function valueAfter(option: string): string | undefined {
  const at = process.argv.indexOf(option);
  const value = at < 0 ? undefined : process.argv[at + 1];
  return value?.startsWith('--') ? undefined : value;
}

function namesAsked(): readonly string[] {
  if (!process.argv.includes('--against')) return [];
  const names = valueAfter('--against')?.split(',') ?? peerNames;
  const unknown = names.filter((name) => !peerNames.includes(name));
  if (unknown.length === 0) return names;
  console.error(`--against knows ${peerNames.join(', ')}, and not ${unknown.join(', ')}`);
  process.exit(2);
}

async function startAll(): Promise<readonly Contender[]> {
  const asked = namesAsked();
  const contenders = [await startBalancer()];
  for (const name of asked) {
    const peer = await startPeer(name);
    if (typeof peer === 'string') console.log(`left out: ${peer}`);
    else contenders.push(peer);
  }
  return contenders;
}

/** Sends every input through every proxy, prints the outcomes, and returns how many the balancer got wrong. */
async function compare(contenders: readonly Contender[], rows: readonly Row[]): Promise<number> {
  const wrong = contenders.map(() => 0);
  const classes = new Map<string, number[]>();
  const alike = new Map<string, string[]>();
  for (const row of rows) {
    const endings = await Promise.all(contenders.map((contender) => examine(contender, row)));
    for (const [at, ending] of endings.entries()) {
      if (isRequired(ending, row)) continue;
      wrong[at] = (wrong[at] ?? 0) + 1;
      const counts = classes.get(classify(ending)) ?? contenders.map(() => 0);
      counts[at] = (counts[at] ?? 0) + 1;
      classes.set(classify(ending), counts);
    }
    if (endings.every((ending) => isRequired(ending, row))) continue;
    const cells = [describeVerdict(row[2]), ...endings.map(describe)].join(' | ');
    const name = row[0].replace(/\r\n.*/, ', on two lines').replaceAll('|', '\\|');
    alike.set(cells, [...(alike.get(cells) ?? []), name]);
  }
  const names = contenders.map(({ name }) => name).join(' | ');
  const rule = contenders.map(() => '---|').join('');
  console.log(`| of ${rows.length} inputs | ${names} |\n|---|${rule}\n| not as required | ${wrong.join(' | ')} |`);
  for (const [name, counts] of classes) console.log(`| ${name} | ${counts.join(' | ')} |`);
  if (alike.size > 0) console.log(`\n| input | required | ${names} |\n|---|---|${rule}`);
  for (const entry of alike) console.log(tableLine(entry));
  return wrong[0] ?? 0;
}

const rows: readonly Row[] = [...corpus, ...methodsWithFramings(), ...namedInConnection()];
const contenders = await startAll();
const shown = valueAfter('--show');
let wrong = 0;
if (shown === undefined) wrong = await compare(contenders, rows);
for (const [name, text] of rows) {
  if (name === shown) for (const contender of contenders) await show(contender, text);
}
for (const { close } of contenders) await close();
// Tunnels that http-proxy-3 has left open would keep the process alive.
process.exit(wrong === 0 ? 0 : 1);
