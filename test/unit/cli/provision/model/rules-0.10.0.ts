// The decisions of `rotate` and `checkCurrent` in release 0.10.0, transcribed. The model must find their faults.
import { undoesCaChange } from "../../../../../src/cli/provision/ca-order.ts";
import type { Rules } from "./commands.ts";

export const RULES_0_10_0: Rules = {
  secretStart: ({ secrets }) => (secrets.length > 1 ? "begun" : "now"),

  leadOver({ secrets, cas }, reporting) {
    for (const { id, secrets: inUse, nextSecrets = [], tls } of reporting) {
      if ([inUse[0], nextSecrets[0]].some((it) => it !== undefined && !secrets.includes(it)))
        return { id, kind: "secret" };
      if (undoesCaChange(cas, tls?.cas ?? [])) return { id, kind: "ca-file" };
    }
    const lists = reporting.flatMap((it) => [it.secrets.join(), it.nextSecrets?.join()]);
    const [first] = reporting;
    const isRetired = secrets.length > 1 && lists.every((list) => list === secrets[0]);
    return first !== undefined && isRetired ? { id: first.id, kind: "retired-secret" } : undefined;
  },

  nextStep({ directory, running, unknown, dead, restartVerdict, areClientsReady, retiresNow }) {
    if (unknown.length > 0) return { kind: "await-nodes" };
    const secrets = directory.secrets.join();
    const cas = directory.cas.map((it) => it.fingerprint).join();
    const outdated = running.filter(
      ({ nextSecrets, tls, offered }) =>
        nextSecrets?.join() !== secrets ||
        tls.cas.map((it) => it.fingerprint).join() !== cas ||
        (offered ? offered.fingerprint !== tls.certificate.fingerprint : directory.canSign),
    );
    if (outdated.length > 0)
      return { kind: "install", ids: outdated.map(({ id }) => id), forced: [] };
    const { id } = running.find((it) => it.secrets.join() !== secrets || it.tls.hasRemovedCa) ?? {};
    if (id !== undefined)
      return restartVerdict(id) === "safe"
        ? { kind: "restart", id }
        : { kind: "await-restart", id, replace: dead };
    if (directory.caStage === "accept")
      return { kind: areClientsReady ? "switch-ca" : "await-clients" };
    const [hasFormer, ca] = [directory.secrets.length > 1, directory.caStage === "switch"];
    if (hasFormer && !retiresNow && running.some((it) => it.uptimeSeconds < 86_400))
      return { kind: "await-tokens", hours: 24 };
    if (!hasFormer && !ca) return { kind: "done" };
    return { kind: "retire", secret: hasFormer ? "retire" : undefined, ca };
  },
};
