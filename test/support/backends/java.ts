import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { startServer } from '../../../packages/session/testing/server.ts';
import { type Backend, fixture, isInstalled, startEach } from './backend.ts';

export const tomcat = '/usr/share/tomcat10';
const jetty = '/usr/share/jetty9';
export const hasTomcat = isInstalled(`${tomcat}/bin/bootstrap.jar`, 'tomcat10-common');
export const hasJetty = isInstalled(`${jetty}/start.jar`, 'jetty9');

/** Tuned for low memory and a fast start, because these processes live for seconds. */
export const smallJvm = ['-Xmx64m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'];

/** Tomcat needs this file to serve pages; Debian has it in the package that starts a service. */
const jspOnly = `<web-app>
  <servlet>
    <servlet-name>jsp</servlet-name>
    <servlet-class>org.apache.jasper.servlet.JspServlet</servlet-class>
  </servlet>
  <servlet-mapping>
    <servlet-name>jsp</servlet-name>
    <url-pattern>*.jsp</url-pattern>
  </servlet-mapping>
  <welcome-file-list>
    <welcome-file>index.jsp</welcome-file>
  </welcome-file-list>
</web-app>
`;

interface Replication {
  /** Whether each session is replicated to all other Tomcats, or to one. */
  readonly manager: 'DeltaManager' | 'BackupManager';
  /** How long a starting Tomcat waits for its peers' sessions before it serves without them. */
  readonly transferSeconds: number;
}

/**
 * Tomcat's own replication, with static membership instead of multicast. A change is acknowledged before the response ends.
 * Two Tomcats that start at once wait for each other's sessions until the timeout.
 */
const replication = (own: number, others: readonly number[], { manager, transferSeconds }: Replication): string => `
      <Cluster className="org.apache.catalina.ha.tcp.SimpleTcpCluster" channelSendOptions="6">
        <Manager className="org.apache.catalina.ha.session.${manager}" ${manager === 'DeltaManager' ? `stateTransferTimeout="${transferSeconds}" ` : ''}/>
        <Channel className="org.apache.catalina.tribes.group.GroupChannel">
          <Membership className="org.apache.catalina.tribes.membership.StaticMembershipService">
            <LocalMember className="org.apache.catalina.tribes.membership.StaticMember" host="127.0.0.1" port="${own}" uniqueId="${memberId(own)}" />
            ${others.map((port) => `<Member className="org.apache.catalina.tribes.membership.StaticMember" host="127.0.0.1" port="${port}" uniqueId="${memberId(port)}" />`).join('')}
          </Membership>
          <Receiver className="org.apache.catalina.tribes.transport.nio.NioReceiver" address="127.0.0.1" port="${own}" autoBind="0" />
          <Interceptor className="org.apache.catalina.tribes.group.interceptors.TcpFailureDetector" />
        </Channel>
        <Valve className="org.apache.catalina.ha.tcp.ReplicationValve" />
        <Valve className="org.apache.catalina.ha.session.JvmRouteBinderValve" />
      </Cluster>`;

/** Sixteen signed bytes (-128 to 127). Tomcat replaces an unreadable id with a random one, and then does not recognize its peer. */
const memberId = (port: number): string => {
  const bytes = Buffer.alloc(16);
  bytes.writeUInt16BE(port, 14);
  return `{${new Int8Array(bytes).join()}}`;
};

const serverXml = (name: string, port: number | string, cluster: string): string => `<Server port="-1">
  <Service name="Catalina">
    <Connector address="127.0.0.1" port="${port}" bindOnInit="false" />
    <Engine name="Catalina" defaultHost="localhost" jvmRoute="${name}">
      <Host name="localhost" appBase="webapps" />${cluster}
    </Engine>
  </Service>
</Server>
`;

/** Makes `folder` the CATALINA_BASE of a Tomcat with the test's pages. `name` and `port` may be properties, such as `${port}`. */
export function writeTomcatBase(folder: string, name: string, port: number | string, cluster = ''): void {
  for (const part of ['conf', 'temp']) mkdirSync(join(folder, part), { recursive: true });
  cpSync(fixture('jsp'), join(folder, 'webapps', 'ROOT'), { recursive: true });
  writeFileSync(join(folder, 'conf', 'server.xml'), serverXml(name, port, cluster));
  writeFileSync(join(folder, 'conf', 'web.xml'), jspOnly);
}

/** Tomcats with the name of each as its jvmRoute. */
export async function startTomcats(
  names: readonly string[],
  {
    isReplicated = false,
    manager = 'DeltaManager',
    transferSeconds = 2,
    jvm = smallJvm,
  }: { isReplicated?: boolean; jvm?: readonly string[] } & Partial<Replication> = {},
): Promise<readonly Backend[]> {
  const links = isReplicated ? await Promise.all(names.map(() => reservePort())) : [];
  return startEach(names, (name, at) =>
    startServer('java', (port, folder) => {
      const own = links[at];
      const cluster =
        own === undefined
          ? ''
          : replication(
              own,
              links.filter((link) => link !== own),
              { manager, transferSeconds },
            );
      writeTomcatBase(folder, name, port, cluster);
      const places = [`-Dcatalina.home=${tomcat}`, `-Dcatalina.base=${folder}`, `-Djava.io.tmpdir=${folder}/temp`];
      const jars = `${tomcat}/bin/bootstrap.jar:${tomcat}/bin/tomcat-juli.jar`;
      return [...jvm, `-Dnode=${name}`, ...places, '-cp', jars, 'org.apache.catalina.startup.Bootstrap', 'start'];
    }),
  );
}

/** Jetties with the name of each as its workerName. */
export const startJetties = (names: readonly string[]): Promise<readonly Backend[]> =>
  startEach(names, (name) =>
    startServer('java', (port, folder) => {
      mkdirSync(join(folder, 'temp'), { recursive: true });
      cpSync(fixture('jsp'), join(folder, 'webapps', 'root'), { recursive: true });
      return [
        ...[...smallJvm, `-Dnode=${name}`, `-Djava.io.tmpdir=${folder}/temp`, '-jar', `${jetty}/start.jar`],
        ...[`jetty.home=${jetty}`, `jetty.base=${folder}`, '--module=http,deploy,jsp,sessions'],
        ...['jetty.http.host=127.0.0.1', `jetty.http.port=${port}`, `jetty.sessionIdManager.workerName=${name}`],
      ];
    }),
  );
