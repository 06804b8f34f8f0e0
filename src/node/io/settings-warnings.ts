import type { ClusterSecret } from "../../core/access/cluster-secret.ts";
import { sharedAddresses, type Config } from "../../core/config/config.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { exposureWarnings } from "./files/exposure.ts";

/** A recorded handshake, or any cursor, lets an attacker test guesses of the secret offline. */
const SECRET_LENGTH_MIN = 16;

/** Logs the settings that are allowed, but weaken security or are probably mistakes. */
export function warnOfSettings(config: Config, secret: ClusterSecret, log: Telemetry["log"]): void {
  const { mirrorTokens, peers, secretFile, secretFormerFile, tlsKey, tlsOptional } = config;
  // These two are meant only for a transition.
  if (secret.accepted.length > 1) log.warn({}, "the previous secret is still accepted");
  if (tlsOptional !== "none")
    log.warn({ tlsOptional }, "connections without TLS are still accepted");
  for (const text of exposureWarnings([secretFile, secretFormerFile, tlsKey, mirrorTokens]))
    log.warn({}, text);
  if ((secret.accepted[0]?.length ?? Infinity) < SECRET_LENGTH_MIN)
    log.warn(
      {},
      `the cluster secret has fewer than ${SECRET_LENGTH_MIN} characters, so it can be guessed: rotate it to one from \`openssl rand -hex 32\` (docs/operate/security.md#rotate-the-secret)`,
    );
  // Only a warning: a list that still names a dead member at its successor's address must not prevent a start.
  for (const shared of sharedAddresses(peers)) {
    log.warn(
      shared,
      "--peers gives several members the same address, so at most one of them can be reached: give each the address of its --peer-listen",
    );
  }
}
