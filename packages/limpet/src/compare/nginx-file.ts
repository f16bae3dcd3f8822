export interface NginxPlan {
  readonly port: number;
  /** `map` and `upstream` blocks. */
  readonly upstreams: string;
  /** The name of an upstream, or the variable that holds it. */
  readonly target: string;
  readonly tls?: { readonly cert: string; readonly key: string } | null;
}

/** Keep-alive connections from nginx to the nodes, enough for a thousand clients. */
export const keptOpen = 1_024;

/** Configures one worker process, no access log and keep-alive on both sides. nginx writes only to its own folder. */
export const nginxFile = ({ port, upstreams, target, tls = null }: NginxPlan): string => `
${process.getuid?.() === 0 ? 'user root; ' : ''}daemon off; worker_processes 1; pid pid; error_log error.log;
events { worker_connections 8192; }
http {
  access_log off; keepalive_requests 1000000000; client_body_buffer_size 16k;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
  ${upstreams}
  server {
    listen 127.0.0.1:${port}${tls === null ? '' : ' ssl'};
    ${tls === null ? '' : `ssl_certificate ${tls.cert}; ssl_certificate_key ${tls.key};`}
    location / {
      proxy_pass http://${target}; proxy_http_version 1.1;
      proxy_set_header Connection ""; proxy_set_header Host $host; proxy_set_header X-Forwarded-For $remote_addr;
    }
  }
}`;

/** nginx must be started in the folder of the file. */
export const nginxArguments = (file: string): readonly string[] => ['-p', '.', '-e', 'error.log', '-c', file];
