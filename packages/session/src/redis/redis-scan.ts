const keysAtOnce = 1_000;

/** All keys of one server that begin with `prefix`, some of them perhaps twice. */
export async function* scan(
  send: (words: string[]) => Promise<unknown>,
  prefix: string,
): AsyncGenerator<readonly string[]> {
  const pattern = `${prefix.replace(/[\\*?[\]]/g, '\\$&')}*`;
  let cursor = '0';
  do {
    const words = ['SCAN', cursor, 'MATCH', pattern, 'COUNT', String(keysAtOnce)];
    const [next, keys] = (await send(words)) as readonly [unknown, readonly unknown[]];
    cursor = String(next);
    yield keys.map(String);
  } while (cursor !== '0');
}
