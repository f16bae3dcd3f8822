import { actions } from '../account.js';

export default defineEventHandler(async (event) => {
  await actions[getRouterParam(event, 'action')](await readFormData(event));
  setCookie(event, 'seen', 'yes');
  return sendRedirect(event, '/me', 303);
});
