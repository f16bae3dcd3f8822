import { clientCommand, connect, findRunDir, printResult } from '@limpet/cli-base/line/command';

export const dashboard = clientCommand({
  name: 'dashboard',
  usage: 'dashboard [options]',
  summary: "prints the dashboard's address with the admin token",
  about:
    'Prints the address of the dashboard. The address contains the admin token, which the buttons need, so whoever has it can control the cluster.',
  examples: [
    ['limpet dashboard', 'the address to open in a browser'],
    ['xdg-open "$(limpet dashboard)"', 'opens it on a Linux desktop'],
  ],
  async run(call) {
    const { admin } = await (await connect(call))('status', null);
    const { signedUrl } = await import('@limpet/supervisor');
    const url = signedUrl(await findRunDir(call), admin.url);
    if (url === admin.url) call.screen.err('the address has no token: admin-token in the run directory cannot be read');
    return printResult(call, { url }, [url]);
  },
});
