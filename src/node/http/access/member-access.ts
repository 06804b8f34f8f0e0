import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { KvError } from "../../../core/errors.ts";
import type { NodeView } from "../../../ports/node-view.ts";
import { peerReport } from "../response/node-report.ts";

/**
 * Checks that every member is fit for the cluster's first users, which cannot be undone.
 * @param isConfirmed an operator has agreed to lock out anonymous clients
 * @throws KvError `users-refused`, `members-missing`
 */
export async function checkMemberAccess(view: NodeView, isConfirmed: boolean): Promise<void> {
  const reports = (await view.reports()).map(peerReport);
  for (const { id } of view.clusterConfig.layout.members) {
    const access = fieldsOf(
      id === view.id ? view.access : reports.find(({ node }) => node === id)?.status?.["access"],
    );
    // A node without users serves weak quorums without a lease, so no expiry would stop one that misses the change.
    if (access === undefined) {
      const detail = `the first users need every member, because ${id} might stay open`;
      throw new KvError("members-missing", detail);
    }
    if (access.get("lacksSecret") === true) {
      const detail = `users would not protect the peer port of ${id}: first give every node a secret (--secret-file), without --secret-former none`;
      throw new KvError("users-refused", detail);
    }
    if (!isConfirmed && typeof (access.get("users") ?? access.get("refusal")) !== "string") {
      const detail = `${id} serves anonymous clients, and with its first users the cluster permanently refuses them; confirm that with --enable ("enable": true) in \`kv user add\` or \`kv user import\``;
      throw new KvError("users-refused", detail);
    }
  }
}
