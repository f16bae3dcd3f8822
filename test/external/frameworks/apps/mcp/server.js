import { randomUUID } from 'node:crypto';
import { McpServer } from '@modelcontextprotocol/sdk/server/mcp.js';
import { SSEServerTransport } from '@modelcontextprotocol/sdk/server/sse.js';
import { StreamableHTTPServerTransport } from '@modelcontextprotocol/sdk/server/streamableHttp.js';
import express from 'express';

/** One server for each session, which counts its client's calls. */
async function serve(transport) {
  const mcp = new McpServer({ name: 'shop', version: '1.0.0' });
  let clicks = 0;
  mcp.registerTool('click', {}, () => {
    clicks += 1;
    // An event stream that has reconnected by itself has a new session, which was never initialised.
    const name = mcp.server.getClientVersion()?.name;
    return { content: [{ type: 'text', text: name === undefined ? 'no session' : `user=${name} clicks=${clicks}` }] };
  });
  await mcp.connect(transport);
  return transport;
}

const transports = new Map();
const app = express();
app.all('/mcp', async (req, res) => {
  const id = req.get('mcp-session-id');
  if (id !== undefined) return transports.get(id)?.handleRequest(req, res) ?? res.sendStatus(404);
  const transport = new StreamableHTTPServerTransport({
    sessionIdGenerator: randomUUID,
    onsessioninitialized: (newId) => transports.set(newId, transport),
  });
  return (await serve(transport)).handleRequest(req, res);
});
app.get('/sse', async (_req, res) => {
  const transport = new SSEServerTransport('/messages', res);
  transports.set(transport.sessionId, transport);
  await serve(transport);
});
app.post(
  '/messages',
  (req, res) => transports.get(req.query.sessionId)?.handlePostMessage(req, res) ?? res.sendStatus(404),
);
app.listen(process.env.PORT);
