import { checkWord } from "../arguments.ts";
import type { UpgradeStatus } from "./cluster-status.ts";
import { interpretObject } from "./config-call.ts";
import type { ConfigCall } from "./config-call.ts";

export function finaliseUpgradeCall(release: string): ConfigCall<UpgradeStatus> {
  checkWord("a release", release);
  return {
    method: "PUT",
    target: `/v1/upgrade/${encodeURIComponent(release)}`,
    headers: {},
    body: undefined,
    interpret: (answer) => interpretObject<UpgradeStatus>(answer, "final"),
  };
}
