import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Issued } from "../processes/certificate-authority.ts";
import { PROJECT } from "../project.ts";
import type { Edit, FrontProgram } from "./front.ts";
import { NGINX } from "./front-programs.ts";

/** The subject alternative names that clients and proxies require of a node on loopback. */
export const NODE_NAMES = "IP:127.0.0.1,DNS:quorate";

/** The paths of the proxy's certificate and key, and of the nodes' CA certificate. */
export interface ProxyFiles extends Issued {
  readonly ca: string;
}

/** The edits that the manual prescribes for TLS between the proxy and the nodes. */
export function tlsEdits(program: FrontProgram, files: ProxyFiles): readonly Edit[] {
  return program === NGINX ? nginxEdits(files) : haproxyEdits(files);
}

function nginxEdits({ ca, cert, key }: ProxyFiles): readonly Edit[] {
  const lines = manualLines("nginx", { "ca.pem": ca, "proxy.pem": cert, "proxy.key": key });
  return [
    ["proxy_pass http://", "all", "proxy_pass https://"],
    ["merge_slashes off;", 1, `${lines}merge_slashes off;`],
  ];
}

function haproxyEdits({ ca, cert, key }: ProxyFiles): readonly Edit[] {
  const both = `${cert}-and-key`;
  writeFileSync(both, Buffer.concat([readFileSync(cert), readFileSync(key)]));
  const lines = manualLines("haproxy", { "ca.pem": ca, "proxy-and-key.pem": both });
  const heads = ["backend read from front\n", "backend tried from try\n"];
  return heads.map((head) => [head, 1, `${head}${lines}`]);
}

/** Read from the manual, so that tests use exactly what operators copy. */
function manualLines(language: string, paths: Readonly<Record<string, string>>): string {
  const manual = readFileSync(join(PROJECT, "docs/operate/proxies.md"), "utf8");
  const lines = new RegExp(`^\`\`\`${language}\n([^\`]+)`, "m").exec(manual)?.[1];
  if (lines === undefined) throw new Error(`the manual has no lines for ${language}`);
  return lines.replaceAll(
    /\/etc\/quorate\/([\w.-]+)/g,
    (path, name: string) => paths[name] ?? path,
  );
}
