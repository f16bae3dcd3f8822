// The page of the comparison: one table of costs, and one of the rest.
const own = 'Limpet, fast lane';
const relay = 'Node, bytes unread';

const cell = (text, width) => String(text).padEnd(width);
/** In Markdown; the first line is the head. */
export function table(lines) {
  const widths = lines[0].map((_, at) => Math.max(...lines.map((line) => String(line[at]).length)));
  const print = (line) => `| ${line.map((text, at) => cell(text, widths[at])).join(' | ')} |`;
  const [head, ...rest] = lines;
  return [print(head), `| ${widths.map((width) => '-'.repeat(width)).join(' | ')} |`, ...rest.map(print)].join('\n');
}

/** The fast lane's processor time in a row, as a multiple of the others'. */
function compare(row, results) {
  if (!results[own]) return '';
  const against = (name, label = name) =>
    results[name] ? [`${(results[own].cpuUs / results[name].cpuUs).toFixed(2)} × ${label}`] : [];
  const others = row === 'small answer' ? [...against(relay, 'bytes unread'), ...against('http-proxy')] : [];
  return [...against('nginx'), ...others].join('; ');
}

export function describe({ machine, seconds, rounds, pinned, missing, rows }) {
  const names = Object.keys(Object.values(rows)[0]);
  const costs = Object.entries(rows).map(([row, results]) => [
    row,
    ...names.map((name) => results[name].cpuUs.toFixed(results[name].cpuUs < 100 ? 1 : 0)),
    compare(row, results),
  ]);
  const rest = names.map((name) => {
    const { perSecond, p50Us, p99Us, memoryMb } = Object.values(rows)[0][name];
    const failed = Object.values(rows).reduce((sum, results) => sum + results[name].failed, 0);
    return [
      name,
      perSecond.toFixed(0),
      (p50Us / 1000).toFixed(1),
      (p99Us / 1000).toFixed(1),
      memoryMb.toFixed(0),
      failed,
    ];
  });
  return `# Balancers side by side

Processor time per request in µs, of the balancer's own processes: the median of ${rounds} rounds of ${seconds} s, taken in turn after a warm-up for each row.
Connections stay open from round to round.
Each sends every user to one of two nodes by the session cookie, keeps connections alive on both sides and adds \`X-Forwarded-For\`.
_Node, bytes unread_ does none of that: it passes on what it reads, with Node's ordinary streams.
${pinned ? 'The balancer has one processor for itself; the load and the nodes share the other.' : 'Nothing was bound to a processor.'}

\`npm run bench -- proxies\` on ${machine}.
${missing.size > 0 ? `Not installed, and left out: ${[...missing].join(', ')}.\n` : ''}
${table([['', ...names, 'fast lane'], ...costs])}

In _heads of a browser_ each connection repeats the five requests of a page view with Chromium's header lines, and no request has the lines of the one before.
In the other rows all requests of a connection are equal. In _external upstreams_ all balancers reach the app over TCP, Limpet with \`--upstream\` and its affinity cookie;
in the other rows over Unix sockets, except for @fastify/http-proxy.

The first row in detail. The load runs on one processor as well, so a cheap balancer waits for it.

${table([['', 'requests/s', 'p50 ms', 'p99 ms', 'memory MB', 'failed, all rows'], ...rest])}
`;
}
