import Hapi from '@hapi/hapi';
import { actions, describeUser } from './account.js';

const server = Hapi.server({ port: process.env.PORT });
server.route({ method: 'GET', path: '/me', handler: () => describeUser() });
server.route({
  method: 'POST',
  path: '/{action}',
  async handler({ params, payload }, h) {
    await actions[params.action](new URLSearchParams(payload));
    return h.redirect('/me').code(303).state('seen', 'yes');
  },
});
await server.start();
