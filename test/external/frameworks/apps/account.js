import { getSession } from 'limpet/request';

export const actions = {
  async login(form) {
    await (await getSession()).regenerate();
    Object.assign(await getSession(), { user: form.get('username'), clicks: 0 });
  },
  async click() {
    const session = await getSession();
    session.clicks += 1;
  },
  logout: async () => (await getSession()).destroy(),
};

export async function describeUser() {
  const session = await getSession();
  return `user=${session.user} clicks=${session.clicks}`;
}
