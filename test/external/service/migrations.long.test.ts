import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { appAt } from './app.ts';
import { TestHost } from './host.ts';
import { setupMs } from './prepare.ts';

/* A Django site with jobs, `limpet run` and migrations. The tests go on from each other, and the last reboots the host. */

const host = new TestHost();
const app = appAt(host, '/srv/books', 8100);
const state = '/var/lib/books';

/** Only a file of root's names the database, so each migration needs the unit's variables. */
const settings = `import os
ALLOWED_HOSTS = ['*']
INSTALLED_APPS = ['shelf']
MIDDLEWARE = []
DATABASES['default']['NAME'] = os.environ['DATABASE']
`;
const urls = `from django.db import connection
from django.http import HttpResponse
from django.urls import path
tables = lambda: ' '.join(name for name in connection.introspection.table_names() if name != 'django_migrations')
urlpatterns = [path('', lambda request: HttpResponse(open('release').read().strip() + ': ' + tables()))]
`;
const secrets = `# comment\nDATABASE=${state}/books.db\nPLAIN = a#b "c" \\$d\\ \nQUOTED="a\\"\\n\nb" 'c\\' d\n; X=1\nGONE=1\n`;
const dropIn = `[Service]
Environment="SPACED=a b%%" PLAIN=overridden
EnvironmentFile=/etc/books/*.env
EnvironmentFile=-/etc/missing.env
UnsetEnvironment=GONE
`;

beforeAll(async () => {
  await host.boot();
  await host.run('apt-get install -y git gunicorn python3-django');
  await app.create();
  host.write('/srv/settings.py', settings);
  host.write('/srv/urls.py', urls);
  host.write('/etc/books/a.env', secrets);
  host.write('/etc/systemd/system/books.service.d/override.conf', dropIn);
  await app.run(
    [
      'chmod 600 /etc/books/a.env && django-admin startproject books . && cat /srv/settings.py >>books/settings.py',
      'cp /srv/urls.py books/ && mkdir -p shelf/migrations && touch shelf/{,migrations/}__init__.py && echo first >release',
      'echo __pycache__ >>.gitignore && echo FROM_FILE=1 >>.env',
      "npx limpet service install --as-is 'gunicorn -b 127.0.0.1:$PORT books.wsgi' --port 8100 --env-file .env --git --job 'sleep 1d'",
    ].join('\n'),
  );
}, setupMs);
afterAll(() => host.remove(), setupMs);

describe('the jobs of a service', () => {
  const readJobs = async (): Promise<string[]> =>
    JSON.parse(await app.run('limpet status --json')).jobs.map(({ id }: { id: string }) => id);

  test('stay when another is added, which needs a name', async () => {
    expect(await app.refusal("limpet service install --job '@yearly env'", 2)).toContain('Give it a name');
    const output = await app.run(`limpet service install --job 'dump: @yearly env -0 >${state}/variables'`);
    expect(output).toMatch(/job +j1: sleep 1d\n +job +dump: @yearly/);
    expect(await readJobs()).toEqual(['dump', 'j1']);
  });

  test('are not hidden by the flag if the configuration file has some, and are dropped by their line', async () => {
    await app.run("echo 'job: [sleep 2d]' >limpet.config.yaml");
    expect(await app.refusal("limpet service install --job 'a: true'", 2)).toContain('would hide the jobs');
    const output = await app.run("rm limpet.config.yaml\nlimpet service install --drop-job 'sleep 1d'");
    expect(output).toContain('removed the job sleep 1d');
    expect(await readJobs()).toEqual(['dump']);
  });
});

describe('limpet run', () => {
  /** systemd gives these to one start of the unit. */
  const ownPattern = /^(?:INVOCATION_ID|SYSTEMD_EXEC_PID|MEMORY_PRESSURE_\w+|LIMPET_PROCESS_GROUP)=/;
  const readVariables = async (line: string): Promise<string[]> =>
    (await host.run(line))
      .split('\0')
      .filter((one) => !ownPattern.test(one))
      .sort();
  const asBooks = 'runuser -u books -- env DATABASE=stray limpet run';

  test("has a job's variables and none of the caller's, also while the service is stopped", async () => {
    await host.run('limpet restart dump');
    await host.until(`test -s ${state}/variables`);
    const ofJob = await readVariables(`cat ${state}/variables`);
    expect(ofJob).toEqual(expect.arrayContaining(['SPACED=a b%', 'PLAIN=a#b "c" $d ', 'FROM_FILE=1', 'PORT=8100']));
    const asRoot = "DATABASE=stray STRAY=1 NODE_ENV=test limpet run 'env -0'";
    expect(await readVariables(asRoot)).toEqual(ofJob);
    expect(await readVariables(`${asBooks} 'env -0'`)).toEqual(ofJob);
    await host.run('systemctl stop books');
    expect(await readVariables(asRoot)).toEqual(ofJob);
    expect(await host.refusal(`${asBooks} true`)).toContain('cannot read its EnvironmentFile');
    await host.run('chgrp books /etc/books/a.env && chmod g+r /etc/books/a.env');
    expect(await readVariables(`${asBooks} 'env -0'`)).toEqual(ofJob);
    await host.run('systemctl start books');
  });

  test("runs as the app's user in its release, with the input and the exit code, and not for other users", async () => {
    const result = await host.attempt("echo in | limpet run 'cat; id -un; pwd -P; exit 7'");
    expect(result).toEqual({ code: 7, stdout: `in\nbooks\n${state}/releases/0-installed\n`, stderr: '' });
    expect(await host.refusal('runuser -u nobody -- limpet run true')).toContain('LIMPET_OTHER_USER');
  });

  /** Runs the line on a terminal, and types there when the command has made /dev/shm/ready. */
  function onTerminal(line: string, keys: string): Promise<string> {
    host.write('/srv/line.sh', line);
    const type = `until [ -e /dev/shm/ready ]; do sleep 0.1; done; printf '${keys}'; until [ -e /run/done ]; do sleep 0.1; done`;
    return host.run(
      `rm -f /dev/shm/ready /run/done\n(${type}) | script -qc 'trap : INT; bash /srv/line.sh; touch /run/done' /dev/null`,
    );
  }

  test.each([
    ['a terminal of its own', '', /^\/dev\/pts\//],
    ['pipes if its output is redirected', '>/run/out', /^socket:/],
  ])("gets %s, with the input and Ctrl-C, and nothing of root's terminal", async (_, redirect, input) => {
    const look = 'readlink /proc/$$/fd/0 /proc/$$/fd/* /proc/$PPID/fd/* >/dev/shm/files';
    const typed = await onTerminal(
      `tty >/run/tty; limpet run '${look}; touch /dev/shm/ready; read word; echo "got $word" >&2' ${redirect}`,
      'yes\\n',
    );
    expect(typed).toContain('got yes');
    const files = (await host.run('cat /dev/shm/files')).split('\n');
    expect(files[0]).toMatch(input);
    expect(files).not.toContain(await host.run('cat /run/tty'));
    const program = `process.on("SIGINT", () => setTimeout(process.exit, 300, 40 + ++count)); count = 0; fs.writeFileSync("/dev/shm/ready", ""); setInterval(() => {}, 1000)`;
    host.write('/srv/count.js', `const fs = require("fs"); ${program}`);
    const interrupted = await onTerminal(`limpet run 'exec node /srv/count.js' ${redirect}; echo "code $?"`, '\\003');
    expect(interrupted).toContain('code 41');
  });
});

describe('a push with --migrate', () => {
  let last = '';
  /** The lines that give the release its name, and a migration with this SQL, which first waits while /run/hold exists. */
  function change(name: string, sql = `create table ${name} (id)`): string {
    const wait = `migrations.RunPython(lambda *_: os.system('echo at ${name}; while [ -e /run/hold ]; do sleep 0.1; done'))`;
    host.write(
      '/srv/next.py',
      `import os\nfrom django.db import migrations\nclass Migration(migrations.Migration):
    dependencies = [${last && `('shelf', '${last}')`}]
    operations = [${wait}, migrations.RunSQL('${sql}')]\n`,
    );
    last = name;
    return `cp /srv/next.py shelf/migrations/${name}.py\necho ${name} >release`;
  }

  /** The pid of the hook that has the lock of pushes. */
  const findHook = (): Promise<string> => host.until("ss -xlp | grep limpet-push | grep -Po 'pid=\\K\\d+'");

  test('migrates with the new code before the deploy, which the install does not', async () => {
    expect(await app.run("limpet service install --migrate 'python3 manage.py migrate'")).toContain('migrates at');
    expect(await app.get('/')).toBe('first:');
    const output = await app.push(`cp -r /srv/books/{books,shelf,manage.py} .\n${change('a')}`);
    expect(output).toMatch(/Applying shelf\.a.*OK.*serves all users/s);
    expect(await app.get('/')).toBe('a: a');
  });

  test('is refused if the migration fails, and skips it once with -o no-migrate', async () => {
    expect(await app.push(change('b', 'no sql'))).toMatch(/syntax error.*the migration has exited with 1/s);
    expect(await app.get('/')).toBe('a: a');
    expect(await app.push('true', 'main', '-o no-migrate')).toContain('serves all users');
    expect(await app.get('/')).toBe('b: a');
    expect(await app.run('limpet rollback --previous')).not.toContain('stays migrated');
    last = 'a';
  });

  test('says that the database stays migrated if the deploy fails, or is taken back', async () => {
    const output = await app.push(`${change('b')}\necho 'raise Exception()' >>books/wsgi.py`);
    expect(output).toMatch(/Nothing was deployed.*stays migrated/s);
    expect(await app.get('/')).toBe('a: a b');
    await app.push(`${change('c')}\ncp /srv/books/books/wsgi.py books/`);
    expect(await app.run('limpet rollback --previous')).toContain('The database stays migrated');
    expect(await app.get('/')).toBe('a: a b c');
  });

  test('is refused if the migration puts a copy in place of a shared file', async () => {
    await app.run("limpet service install --migrate 'cp .env copy && mv copy .env'");
    expect(await app.push('echo copied >release')).toMatch(/Nothing was deployed: .* in place of the shared \.env/);
    await app.run("limpet service install --migrate 'python3 manage.py migrate'");
    expect(await app.get('/')).toBe('a: a b c');
  });

  test('comes before the test, and is named by a quick rollback too', async () => {
    await app.run("limpet service install --keep-old 1h --test 'curl -fsS $BASE_URL | grep -w t && test ! -e broken'");
    expect(await app.push(`${change('t')}\ntouch broken`)).toMatch(/t: a b c t.*test has failed.*stays migrated/s);
    expect(await app.push('rm broken')).toContain('serves each page load');
    expect(await app.run('limpet rollback')).toContain('stays migrated');
    await app.run('limpet service install --keep-old 0s --no-test');
  });

  test('goes on migrating when git and the hook are killed, and the next push waits for that', async () => {
    await host.run('touch /run/hold');
    const first = app.push(change('d')).catch(() => {});
    await host.until(`grep -q 'at d' ${state}/migration.log`);
    await host.run(`kill -9 $(ps -o pid=,ppid= -p ${await findHook()})`);
    await first;
    const second = app.push(change('e'));
    await findHook();
    await host.run('rm /run/hold');
    expect(await second).toMatch(
      /is still running, and this push waits.*kill \d+.*Applying shelf\.e.*serves all users/s,
    );
    expect(await app.get('/')).toBe('e: a b c d e t');
  });

  test('migrates while the service is stopped', async () => {
    await host.run('systemctl stop books');
    expect(await app.push(change('f'))).toMatch(/Applying shelf\.f.*served from the next start/s);
    await host.run('systemctl start books');
    expect(await app.get('/')).toBe('f: a b c d e f t');
  });

  test('is the only thing that migrates: a reboot does not, nor a push after --no-migrate', async () => {
    await app.push(change('g'), 'main', '-o no-migrate');
    await host.run('limpet drain dump');
    await host.reboot();
    expect(await app.get('/')).toBe('g: a b c d e f t');
    expect(await host.run('limpet status')).toMatch(/^dump .* drained /m);
    await app.run('limpet service install --no-migrate');
    expect(await app.push('true')).not.toContain('Migrating');
    await app.run("limpet run 'python3 manage.py migrate' && limpet restart");
    expect(await app.get('/')).toBe('g: a b c d e f g t');
  });
});
