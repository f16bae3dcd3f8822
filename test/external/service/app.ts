import type { TestHost } from './host.ts';
import { tarballName } from './prepare.ts';

/** The app of test/external/service/shop.mjs, in a folder of the host. */
export function appAt(host: TestHost, folder: string, port: number) {
  const name = folder.split('/').at(-1);
  const inFolder = (lines: string): string => `cd ${folder}\n${lines}`;
  const curl = (path: string, flags = ''): Promise<string> =>
    host.run(`curl -sS -m 60 -b ~/${name}.jar -c ~/${name}.jar ${flags} http://127.0.0.1:${port}${path}`);
  return {
    install: `npx limpet service install app.mjs --nodes 1 --port ${port} --admin-port ${port + 1} --adopt-sessions on`,
    create(tarball = `/srv/shop/${tarballName}`): Promise<string> {
      host.writeShop(folder);
      return host.run(inFolder(`cp ${tarball} limpet.tgz\nnpm install ./limpet.tgz express express-session`));
    },
    run: (lines: string): Promise<string> => host.run(inFolder(lines)),
    refusal: (lines: string, exitCode?: number): Promise<string> => host.refusal(inFolder(lines), exitCode),
    get: (path: string): Promise<string> => curl(path),
    put: (path: string): Promise<string> => curl(path, `-X PUT -d 'bytes of ${path}'`),
    /** Commits what `change` does to a clone of the app, and pushes it as the service's user, as sshd would. */
    push(change: string, branch = 'main', flags = '', over = '0s'): Promise<string> {
      const work = `/srv/${name}-work`;
      const git = `git -c user.name=test -c user.email=test@localhost`;
      return host.run(
        [
          `[ -e ${work} ] || { git init -qb main ${work} && cp app.mjs package*.json limpet.tgz .gitignore ${work} && cp -aT /srv/npm ~${name}/.npm; }`,
          `cd ${work}\n${change}\nchown -R ${name}: . ~${name}/.npm`,
          `runuser -u ${name} -- sh -c 'git add -A && ${git} commit -q --allow-empty -m change'`,
          `runuser -u ${name} -- env OVER=${over} git push ${flags} /var/lib/${name}/repo.git HEAD:refs/heads/${branch} 2>&1 || echo "git has exited with $?"`,
        ]
          .map((line, at) => (at === 0 ? inFolder(line) : line))
          .join('\n'),
      );
    },
  };
}
