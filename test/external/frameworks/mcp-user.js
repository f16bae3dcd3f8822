// JavaScript, because the SDK's types are not installed when the tests are type-checked.
import { Client } from '@modelcontextprotocol/sdk/client/index.js';
import { SSEClientTransport } from '@modelcontextprotocol/sdk/client/sse.js';
import { StreamableHTTPClientTransport } from '@modelcontextprotocol/sdk/client/streamableHttp.js';

/** A client of the SDK, which keeps no cookies. `path`: `/sse` for the older transport. */
export function createMcpUser(url, name, path) {
  const Transport = path === '/sse' ? SSEClientTransport : StreamableHTTPClientTransport;
  let client = null;
  return {
    async signIn() {
      await client?.close();
      client = new Client({ name, version: '1.0.0' });
      await client.connect(new Transport(new URL(path, url)));
    },
    async click() {
      try {
        return (await client.callTool({ name: 'click' })).content[0].text;
      } catch (error) {
        if (error.code === 404 || error.message.includes('HTTP 404')) return 'no session';
        throw error;
      }
    },
    async signOut() {
      await client.close();
    },
  };
}
