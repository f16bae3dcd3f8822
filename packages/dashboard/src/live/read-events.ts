/** Parses the admin port's server-sent events until the stream ends. `EventSource` is not used, because it cannot send the token. */
export async function readEvents(
  body: ReadableStream<Uint8Array>,
  take: (event: string, data: string) => void,
): Promise<void> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let rest = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const frames = (rest + decoder.decode(chunk.value, { stream: true })).split('\n\n');
    rest = frames.pop() ?? '';
    for (const frame of frames) {
      const [, event, data] = /event: (\w+)\ndata: (.*)/s.exec(frame) ?? [];
      if (event !== undefined && data !== undefined) take(event, data);
    }
  }
}
