const parts = 'scripts/checks/parts.ts';

/** The steps of the guides that change a server. */
const serverSteps = [
  'npx limpet service install app.mjs --nodes 4 --domain shop.example --preset production --compress',
  'limpet service install --writable uploads --writable shop.db',
  'limpet service install --admin-port 9190 --health-path /healthz',
  'apt-get update && apt-get install -y acl certbot',
  'certbot renew --dry-run',
  'systemctl disable --now caddy',
  'limpet service install --domain shop.example',
  'limpet service install --drop-domain shop.example --trust-proxy loopback',
  'systemctl enable --now caddy',
  'apt-get update && apt-get install -y caddy',
  'port=8080; sed "s/HOST/shop.example/; s/8080/$port/" node_modules/limpet/docs/deploy/Caddyfile >/etc/caddy/shop.caddy',
  "grep -qxF 'import *.caddy' /etc/caddy/Caddyfile || printf '\\nimport *.caddy\\n' >>/etc/caddy/Caddyfile",
  'systemctl reload caddy',
  'apt-get update && apt-get install -y nginx certbot',
  'port=8080; sed "s/HOST/shop.example/; s/8080/$port/" node_modules/limpet/docs/deploy/nginx-tls.conf >/etc/nginx/conf.d/shop.conf',
  "grep -q worker_rlimit_nofile /etc/nginx/nginx.conf || sed -i 's/worker_connections .*/worker_connections 8192;/; 1i worker_rlimit_nofile 8192;' /etc/nginx/nginx.conf",
  'nginx -t && systemctl reload nginx',
  'curl -i -b ~/cookies -c ~/cookies https://shop.example/',
  'systemctl restart shop',
  'limpet upgrade',
  'journalctl -u shop -p warning',
  'apt-get install -y prometheus',
  'cp node_modules/limpet/docs/alerts/limpet.yml /etc/prometheus/',
  'promtool check config /etc/prometheus/prometheus.yml && systemctl reload prometheus',
  'promtool query instant http://127.0.0.1:9090 limpet_node_up',
  'limpet service install --idle 1h',
  'apt-get install -y git',
  'limpet service install --git',
  'runuser -u shop -- mkdir -p /var/lib/shop/.ssh',
  'runuser -u shop -- tee /var/lib/shop/.ssh/authorized_keys <~/.ssh/authorized_keys',
  'git remote add production shop@shop.example:/var/lib/shop/repo.git',
  'git push production main',
  "limpet service install --test 'curl -fsSL $BASE_URL/'",
  'limpet rollback --previous',
  'mv /etc/systemd/system/shop.service ~/',
  'npx limpet service install app.mjs',
];

/** The restore of an archive in docs/backup-rules.md. */
const backupSteps = [
  'apt-get install -y acl git certbot',
  'useradd --system -d /var/lib/shop -s /usr/sbin/nologin shop',
  'tar -xzf ~/shop.tar.gz -C /',
  'runuser -u shop -- mv /var/lib/shop/shop.db.copy /var/lib/shop/shared/shop.db',
  'cd /srv/shop && npx limpet service install',
];

/** The steps of docs/multiple-apps.md. */
const siteSteps = [
  'apt-get install -y acl haproxy && systemctl disable --now haproxy',
  'cd /srv/wiki && npx limpet service install app.mjs --domain wiki.example',
  "cd /srv/blog && npx limpet service install --as-is 'gunicorn --threads 4 -b 127.0.0.1:$PORT blog.wsgi' --domain blog.example",
  'cd /srv/docs && npx limpet service install --static public --domain docs.example',
  'cd /srv/stats && npx limpet service install --upstream main=http://127.0.0.1:3000 --domain stats.example',
  'cd / && limpet status',
  'limpet restart --service blog',
];

/** The README's quick start, the tutorial, and the load tests. */
const firstSteps = [
  'npm ci && npm start',
  'npm run kill -- n2 --for 20s',
  'npm run dashboard',
  'npm run load -- --kill n3',
  'curl -b cookies -c cookies http://127.0.0.1:8080/',
  'npx limpet kill n2 --for 20s',
  'npx limpet stop',
  `npx autocannon -d 5 -H "Cookie: $(curl -si -d account=ann http://127.0.0.1:8080/sign-in | grep -o 'JSESSIONID=[^;]*')" http://127.0.0.1:8080/overview`,
  `npx autocannon -d 5 -H "Cookie: $(curl -si http://127.0.0.1:8080/ | grep -o 'connect.sid=[^;]*')" http://127.0.0.1:8080/`,
];

/** Commands that `test/external/package/page-commands.long.test.ts` skips, each with the file that runs it. */
export const ranElsewhere: { readonly [command: string]: string } = {
  ...Object.fromEntries(serverSteps.map((command) => [command, 'test/external/service/manual.long.test.ts'])),
  ...Object.fromEntries(backupSteps.map((command) => [command, 'test/external/service/backup.long.test.ts'])),
  ...Object.fromEntries(siteSteps.map((command) => [command, 'test/external/service/sites.long.test.ts'])),
  'limpet maintenance on': 'test/external/service/maintenance.long.test.ts',
  'limpet maintenance off': 'test/external/service/maintenance.long.test.ts',
  'npm ci': '.ci/run',
  'npm test': parts,
  'NODE_OPTIONS=--require=$PWD/test/fixtures/platforms/as-macos.cjs npm test': parts,
  'npm run test:all': '.ci/run',
  'npm run test:all -- backends': '.ci/run',
  ...Object.fromEntries(firstSteps.map((command) => [command, 'test/demo/quick-start.more.test.ts'])),
  'npm install ./limpet-5.0.0.tgz express express-session': 'test/external/package/package.long.test.ts',
  'npx limpet start app.mjs --nodes 4': 'test/external/package/package.long.test.ts',
  "npx limpet start --as-is 'gunicorn -b 127.0.0.1:$PORT shop.wsgi' --preset django --nodes 4":
    'test/external/backends/as-is.long.test.ts',
  'npm run drill -- --seed 11 --kills 10': 'test/demo/drill.long.test.ts',
  'LIMPET_FUZZ_SEED=7 LIMPET_FUZZ_CASES=2500 npx vitest run test/http/parsing/fuzz.long.test.ts':
    'test/http/parsing/fuzz.long.test.ts',
  'limpet canary link --to shop/v2': 'test/balancing/pools/pool-versions.long.test.ts',
  'limpet canary recall shop/v2': 'test/balancing/pools/pool-versions.long.test.ts',
  'limpet canary link --to home': 'test/balancing/pools/pool-versions.long.test.ts',
  'limpet drain n1 --within 2h': 'test/balancing/pools/upstream-health.long.test.ts',
  'LIMPET_STORE=redis://:password@10.0.0.7 npx limpet start app.mjs': 'test/sessions/stores/redis.more.test.ts',
  'npx limpet start app.mjs --nodes 4 --host 0.0.0.0 --secret-file session-keys --trust-proxy 10.0.1.0/24 --all-machines':
    'test/sessions/stores/two-clusters.long.test.ts',
};

/** Pages that `test/external/package/page-commands.long.test.ts` skips whole, each with the file that runs all of its commands. */
export const pagesRanElsewhere: { readonly [page: string]: string } = {
  'docs/backups.md': 'test/external/service/restore.long.test.ts',
  'docs/first-server.md': 'test/external/service/first-server.more.test.ts',
};

/** Commands that no test runs, with the reason. */
export const ranNowhere: { readonly [command: string]: string } = {
  'npm install @redis/client': 'asks the registry for what is installed here already',
  "export LIMPET_STORE='redis://:password@10.0.0.7'": 'sets a variable',
  "certbot certonly --webroot -w /var/www/html -d shop.example --deploy-hook 'systemctl reload nginx'":
    'needs a public host name',
};
