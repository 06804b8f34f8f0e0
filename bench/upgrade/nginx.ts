import { execFileSync } from "node:child_process";
import type { NginxOptions } from "../../test/jepsen-like/harness/launch.ts";
import { PREVIOUS_COMMIT } from "../../test/support/previous-release/release.ts";
import type { CertificateAuthority } from "../../test/support/processes/certificate-authority.ts";
import { NODE_NAMES } from "../../test/support/proxy/proxy-tls.ts";
import { PROJECT } from "../../test/support/project.ts";
import type { UpgradeOptions } from "./options.ts";

/** TLS to the nodes and to clients. The former release's `nginx.conf` gets the edits that an operator would make. */
export function nginxOf(
  release: UpgradeOptions["nginx"],
  authority: CertificateAuthority,
): NginxOptions {
  const { ca } = authority;
  const certificate = authority.issue(NODE_NAMES, "nginx");
  if (release === "present")
    return { certificate, upstreamTls: { ca, name: "quorate", certificate } };
  const { cert, key } = certificate;
  const former = execFileSync("git", ["show", `${PREVIOUS_COMMIT}:nginx.conf`], {
    cwd: PROJECT,
    encoding: "utf8",
  });
  return {
    certificate,
    generate: ({ listen, nodes }) =>
      nodes
        .reduce(
          (conf, { address }, at) =>
            conf.replaceAll(`server kv${at + 1}:7080 `, `server ${address.host}:${address.port} `),
          former,
        )
        // IP addresses need no resolving, and nginx before 1.27.3 rejects the parameter.
        .replaceAll(" resolve ", " ")
        .replaceAll("proxy_pass http://", "proxy_pass https://")
        .replace(
          "listen 0.0.0.0:8080;",
          `listen ${listen} ssl; ssl_certificate ${cert}; ssl_certificate_key ${key};
          proxy_ssl_verify on; proxy_ssl_trusted_certificate ${ca}; proxy_ssl_name quorate;
          proxy_ssl_certificate ${cert}; proxy_ssl_certificate_key ${key}; proxy_connect_timeout 2500ms;`,
        ),
  };
}
