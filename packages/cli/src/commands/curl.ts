import { pipeline } from 'node:stream/promises';
import { StringDecoder } from 'node:string_decoder';
import { clientCommand, findRunDir, flag, type Invocation } from '@limpet/cli-base/line/command';
import { readNode } from '@limpet/cli-base/line/flag-values';
import { printableLines } from '@limpet/cli-base/terminal/screen';
import { internalPrefix } from '@limpet/core';

export const curl = clientCommand({
  name: 'curl',
  usage: 'curl <node> <path> [options]',
  summary: 'sends a request directly to one node, bypassing the balancer',
  about:
    "Sends a request to the app on one node and prints the response. It uses the node's own socket, which only the cluster's user can reach. Session changes are saved as for any request. A session that belongs to another node is refused.",
  words: [2, 2],
  wordName: 'a node and a path',
  flags: [
    flag('-X <method>', 'The request method. Default: GET, or POST if there is a body.'),
    flag('-H "<name>: <value>"', 'A header; may be repeated.', 'values'),
    flag('-b <cookies>', 'Cookies: name=value; name=value.'),
    flag('-d <data>', 'The body, sent as a form unless -H sets a type.'),
    flag('-i', 'Also prints the status line and headers.'),
  ],
  examples: [
    ['limpet curl n2 /debug', 'requests /debug from n2'],
    ['limpet curl n1 /cache -X DELETE -i', "empties n1's cache and shows the response headers"],
  ],
  async run(call) {
    const problems = [...call.problems];
    const [, path = '/'] = call.words;
    if (!/^\/[\x21-\x7e]*$/.test(path))
      problems.push(`the path is ${path}: it must begin with / and contain no spaces`);
    const headers = readHeaders(call, problems);
    const data = call.flags.get('-d')?.[0];
    const body = data === undefined ? null : Buffer.from(data);
    const hasType = headers.some(([name]) => name.toLowerCase() === 'content-type');
    if (body !== null && !hasType) headers.push(['Content-Type', 'application/x-www-form-urlencoded']);
    const method = call.flags.get('-X')?.[0] ?? (body === null ? 'GET' : 'POST');
    if (!/^[A-Z]{1,20}$/.test(method)) problems.push(`-X is ${method}: a method such as GET or DELETE`);
    const node = readNode(call);
    const runDir = await findRunDir({ ...call, problems });
    const { requestNode } = await import('@limpet/supervisor');
    const answer = await requestNode(runDir, { node, method, path, headers, body });
    call.screen.progress(null);
    if (call.flags.has('-i')) {
      call.screen.out(`HTTP/1.1 ${answer.message.statusCode} ${answer.message.statusMessage}`);
      for (const [name, value] of answer.headers) call.screen.raw(`${name}: ${value}`);
      call.screen.out('');
    }
    // Files and pipes get the bytes unchanged.
    const shown = call.screen.isTerminal ? forTerminal(answer.message) : answer.message;
    await pipeline(shown, process.stdout, { end: false });
    return 0;
  },
});

async function* forTerminal(pieces: AsyncIterable<Buffer>): AsyncGenerator<string> {
  const decoder = new StringDecoder('utf8');
  for await (const piece of pieces) yield printableLines(decoder.write(piece));
}

function readHeaders(call: Invocation, problems: string[]): [string, string][] {
  const headers = (call.flags.get('-H') ?? []).flatMap((line): [string, string][] => {
    const [, name = '', value = ''] =
      /^([!#$%&'*+\-.^_`|~0-9A-Za-z]+):[ \t]*([\t\x20-\x7e\x80-\xff]*)$/.exec(line) ?? [];
    if (name === '') problems.push(`-H is "${line}": a name, a colon and a value`);
    // These headers are reserved for balancers and workers.
    else if (name.toLowerCase().startsWith(internalPrefix))
      problems.push(`-H names ${name}: Limpet reserves this header`);
    else return [[name, value]];
    return [];
  });
  const cookies = call.flags.get('-b')?.[0];
  return cookies === undefined ? headers : [...headers, ['Cookie', cookies]];
}
