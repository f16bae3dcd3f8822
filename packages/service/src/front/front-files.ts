import { join } from 'node:path';
import { frontAddress, httpPort, httpsPort } from '@limpet/core';
import type { InnerPorts } from '../https/domains.ts';
import { recordsFolder } from '../records/installed-services.ts';
import { frontName, frontUnit, unitsFolder } from '../systemd/service-files.ts';

/* The texts of the front's files. They use only what the manuals of HAProxy 2.4 to 3.2 all have. */

export const frontUnitFile = join(unitsFolder, frontUnit);
export const frontConfigFile = join(recordsFolder, `${frontName}.cfg`);
export const frontSocket = `/run/${frontName}/control`;

export interface FrontedSite {
  readonly name: string;
  readonly domains: readonly string[];
  readonly ports: InnerPorts;
  /** What its balancers take together. */
  readonly connections: number;
}

/** A site gets these beyond its own limit, so that it refuses the first ones itself, and its status says so. */
const spareConnections = 100;
/** A site's port 80 only redirects. */
const redirectsMax = 500;
/** Room for the connections that have not yet named their site, and how many of them one address may have. */
const [namelessMax, namelessPerAddress] = [4_000, 256];
/** Linux's usual limit for the files of a process, and those that HAProxy needs for itself. A connection takes two. */
const [filesMax, ownFiles] = [1_048_576, 1_000];

export interface FrontMachine {
  readonly hasIpv6: boolean;
  /** How many files systemd can let a process open. A container may have few. */
  readonly files: number;
}

/** A site with its caps for the two ports. */
interface CappedSite extends FrontedSite {
  readonly httpsMax: number;
  readonly httpMax: number;
}

/** All caps together fit the front, so no site's crowd locks another out. If the files do not suffice, the sites share them equally. */
export function planCaps(
  asked: readonly FrontedSite[],
  files: number,
): { readonly sites: readonly CappedSite[]; readonly total: number } {
  const room = Math.floor((Math.min(files, filesMax) - ownFiles) / 2);
  const nameless = Math.min(namelessMax, Math.floor(room / 5));
  const share = Math.floor((room - nameless) / asked.length);
  const httpMax = Math.min(redirectsMax, Math.ceil(share / 10));
  const sites = asked.map((site) => ({
    ...site,
    httpMax,
    httpsMax: Math.min(site.connections + spareConnections, share - httpMax),
  }));
  return { sites, total: sites.reduce((sum, { httpsMax }) => sum + httpsMax + httpMax, nameless) };
}

const header = `# Written by Limpet from the records in ${recordsFolder}, and overwritten whenever they change.`;

export const formatFrontUnit = (haproxy: string): string => `${header}
# Add your own settings with: systemctl edit ${frontName}
[Unit]
Description=The front of Limpet's sites, on ports ${httpPort} and ${httpsPort}
After=network.target
StartLimitIntervalSec=0

[Service]
Type=notify
User=haproxy
RuntimeDirectory=${frontName}
RuntimeDirectoryMode=0700
ExecStart=${haproxy} -Ws -f ${frontConfigFile}
ExecReload=${haproxy} -c -q -f ${frontConfigFile}
# A new process takes the ports over, and the old one keeps its connections until they end.
ExecReload=/bin/sh -c 'kill -USR2 $MAINPID'
KillMode=mixed
SuccessExitStatus=143
Restart=always
RestartSec=500ms
LimitNOFILE=${filesMax}
AmbientCapabilities=CAP_NET_BIND_SERVICE
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=yes

[Install]
WantedBy=multi-user.target
`;

/** A name as a TLS greeting has it (RFC 6066 §3): its type, its length and its letters. */
const formatServerName = (domain: string): string =>
  `00${domain.length.toString(16).padStart(4, '0')}${Buffer.from(domain).toString('hex')}`;

function formatFrontend(port: number, hasIpv6: boolean): string {
  const options = 'defer-accept tcp-ut 5m';
  const binds = [`0.0.0.0:${port}`, ...(hasIpv6 ? [`:::${port} v6only`] : [])];
  return `frontend port-${port}
  # tcp-ut ends a connection whose visitor has vanished, or takes nothing. While data waits for such a visitor, HAProxy does not
  # notice that the site has dropped the connection.
${binds.map((address) => `  bind ${address} ${options}`).join('\n')}
  tcp-request connection track-sc0 src,ipmask(32,64) table all.connections
  tcp-request session set-var(sess.greeted) src,ipmask(32,64),table_conn_cur(greeted.connections)
  tcp-request session reject if { sc0_conn_cur,sub(sess.greeted) gt ${namelessPerAddress} } !{ src 127.0.0.0/8 ::1 }`;
}

const formatBackends = ({ name, ports, httpsMax, httpMax }: CappedSite): string => `backend ${name}.https
  tcp-request content reject if { be_conn gt ${httpsMax} }
  server site 127.0.0.1:${ports.https} send-proxy-v2

backend ${name}.http
  mode http
  timeout server 1m
  http-request deny deny_status 503 if { be_conn gt ${httpMax} }
  server site 127.0.0.1:${ports.http} send-proxy-v2`;

/** The first site gets what names no site. `id` tells this text from others, and the running HAProxy reports it. */
export function formatFrontConfig(asked: readonly FrontedSite[], { hasIpv6, files }: FrontMachine, id: string): string {
  const { sites, total } = planCaps(asked, files);
  const rules = (format: (site: string, domain: string) => string): string =>
    sites.flatMap(({ name, domains }) => domains.map((domain) => `  use_backend ${format(name, domain)}`)).join('\n');
  return `${header}
global
  description ${id}
  maxconn ${total}
  no strict-limits
  # HAProxy 2.4 passes the ports to its next process through this socket.
  stats socket ${frontSocket} mode 600 expose-fd listeners
  # With larger buffers, a site would not see that a slow visitor still reads.
  tune.rcvbuf.server 262144

defaults
  mode tcp
  source ${frontAddress}
  # While a site restarts, its socket holds the connections. One that moves to another port has none for a moment.
  timeout connect 30s
  retries 3
  # The longest time that HAProxy takes, so that the sites' own timeouts count.
  timeout client 24d
  timeout server 24d
  timeout client-fin 30s
  option clitcpka
  clitcpka-idle 60s
  clitcpka-intvl 30s

# For each address or IPv6 network. The difference is the number of its connections that wait for a greeting, or are on port ${httpPort}.
backend all.connections
  stick-table type ipv6 size ${2 * total} expire 10s store conn_cur
backend greeted.connections
  stick-table type ipv6 size ${2 * total} expire 10s store conn_cur

${formatFrontend(httpsPort, hasIpv6)}
  tcp-request inspect-delay 10s
  tcp-request content reject unless { req.len gt 0 }
  tcp-request content reject if { req.payload(0,1) -m bin 16 } !{ req.ssl_hello_type -m found }
  tcp-request content track-sc1 src,ipmask(32,64) table greeted.connections
${rules((site, domain) => `${site}.https if { req.ssl_sni -i ${domain} ${domain}. }`)}
  # HAProxy reads no name from a greeting that comes in several TLS records.
${rules((site, domain) => `${site}.https if !{ req.ssl_sni -m found } { req.payload(0,0),hex -i -m sub ${formatServerName(domain)} }`)}
  default_backend ${sites[0]?.name}.https

${formatFrontend(httpPort, hasIpv6)}
  mode http
  timeout client 10s
  timeout http-request 10s
  timeout http-keep-alive 10s
.if version_atleast(2.6)
  option idle-close-on-response
.endif
${rules((site, domain) => `${site}.http if { req.hdr(host),field(1,:) -i ${domain} ${domain}. }`)}
  default_backend ${sites[0]?.name}.http

${sites.map(formatBackends).join('\n\n')}
`;
}
