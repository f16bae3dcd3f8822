import { createServer, type Server } from 'node:http';

interface Response {
  readonly node: string | undefined;
  readonly address: unknown;
}

const server: Server = createServer((_req, res) => {
  const response: Response = { node: process.env.LIMPET_NODE, address: server.address() };
  res.end(JSON.stringify(response));
});
server.listen(Number(process.env.PORT ?? 3000));
