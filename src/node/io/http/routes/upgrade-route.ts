import { randomBytes } from "node:crypto";
import { KvError } from "../../../../core/errors.ts";
import { IDENTITY_BYTES } from "../../../../core/ids.ts";
import {
  finaliseChange,
  FIRST_FINAL_RELEASE,
  isFinal,
} from "../../../../core/layout/finalisation.ts";
import { isEarlier, isRelease } from "../../../../core/releases/release.ts";
import type { NodeView } from "../../../../ports/node-view.ts";
import { checkConditionals } from "../request/conditions.ts";
import { changeConfig, parseConfigRequest, type ConfigRouteModules } from "./config-request.ts";
import type { Exchange } from "../exchange.ts";
import { upgradeJson } from "../response/cluster-json.ts";
import { respondJson } from "./node-routes.ts";

const PATH = "/v1/upgrade/";

/** `PUT /v1/upgrade/{release}` finalises the upgrade to this release. */
export async function handleUpgrade(
  exchange: Exchange,
  modules: ConfigRouteModules & { readonly view: NodeView },
): Promise<void> {
  const { path, timeoutMs } = parseConfigRequest(exchange);
  checkConditionals(exchange.request, "write");
  const release = path.slice(PATH.length);
  const shown = release.slice(0, 40);
  if (!isRelease(release))
    throw new KvError(
      "request-invalid",
      `'${shown}' is not a release number such as ${FIRST_FINAL_RELEASE}`,
    );
  if (isEarlier(release, FIRST_FINAL_RELEASE)) {
    const detail = `cannot finalise ${shown}: ${FIRST_FINAL_RELEASE} is the first release that supports finalisation`;
    throw new KvError("request-invalid", detail);
  }
  const { clusterConfig, upgrade } = modules.view;
  const requested = finaliseChange(randomBytes(IDENTITY_BYTES), release);
  const final = isFinal(clusterConfig, release)
    ? clusterConfig
    : await changeConfig(exchange, modules, { requested, timeoutMs });
  respondJson(exchange, upgradeJson({ clusterConfig: final, upgrade }));
}
