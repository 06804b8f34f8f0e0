/** nginx in front of a store's servers, with TLS on both sides. */
import type { ProxySettings } from "../../src/cli/proxy/settings.ts";
import { addressText } from "../../src/core/address.ts";
import { NGINX } from "../../test/support/proxy/proxy-programs.ts";
import { NODE_NAMES } from "../../test/support/proxy/proxy-tls.ts";
import { startProxy, type RunningProxy } from "../../test/support/proxy/proxy.ts";
import type { Credentials } from "./credentials.ts";

/** `generated` is the file of `kv proxy-config`, with its access log in a file. `minimal` neither logs nor retries. */
export function startNginx(
  file: "generated" | "minimal",
  urls: readonly string[],
  { authority }: Credentials,
): Promise<RunningProxy> {
  return startProxy(file === "generated" ? NGINX : { ...NGINX, generate: minimalConfig }, {
    upstreams: urls.map((url) => new URL(url).host),
    certificate: authority.issue(NODE_NAMES, "nginx"),
    upstreamTls: { ca: authority.ca, name: "quorate" },
  });
}

function minimalConfig({ nodes, listen, certificate, upstreamTls }: ProxySettings): string {
  const servers = nodes.map(({ address }) => `server ${addressText(address)};`).join(" ");
  return `worker_processes auto;
pid nginx.pid;
events { worker_connections 4096; }
http {
    access_log "" combined if=0;
    keepalive_requests 100000;
    ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((it) => `${it}_temp_path ${it};`).join(" ")}
    upstream store { least_conn; ${servers} keepalive 300; keepalive_requests 100000; }
    server {
        listen ${listen} ssl;
        ssl_protocols TLSv1.2 TLSv1.3;
        ssl_certificate ${certificate?.cert};
        ssl_certificate_key ${certificate?.key};
        location = /healthz { return 200; }
        location / {
            proxy_pass https://store;
            proxy_http_version 1.1;
            proxy_set_header Connection "";
            proxy_ssl_protocols TLSv1.2 TLSv1.3;
            proxy_ssl_verify on;
            proxy_ssl_trusted_certificate ${upstreamTls?.ca};
            proxy_ssl_name ${upstreamTls?.name};
        }
    }
}
`;
}
