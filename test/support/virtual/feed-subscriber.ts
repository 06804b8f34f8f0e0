import { utf8Text } from "../../../src/core/encoding/bytes.ts";
import type { Change, ChangesResult } from "../../../src/ports/operations.ts";
import type { VirtualCluster } from "./virtual-cluster.ts";
import type { ChangesOptions, VirtualNode } from "./virtual-node.ts";

/** A subscriber that maintains a copy of a bucket from its change feed. */
export class FeedSubscriber {
  readonly values = new Map<string, string>();
  /** The keys delivered so far, in order. */
  readonly deliveredKeys: string[] = [];
  cursor: string | undefined;
  readonly #cluster: VirtualCluster;

  constructor(cluster: VirtualCluster) {
    this.#cluster = cluster;
  }

  /** Reads the change feed through each node in turn, until there are no more changes. */
  async follow(nodes: readonly VirtualNode[], options: ChangesOptions = {}): Promise<void> {
    for (let pages = 0; ; pages++) {
      const node = nodes[pages % nodes.length];
      if (node === undefined || pages > 1_000) throw new Error("the change feed never caught up");
      const request = { ...options, since: this.cursor, withValues: true };
      const result = await this.#cluster.run(node.changes(request));
      this.take(result);
      if (result.isCurrent) return;
    }
  }

  take({ changes, cursor }: ChangesResult): void {
    for (const change of changes) this.#apply(change);
    this.cursor = cursor;
  }

  #apply({ key, version, expired, siblings }: Change): void {
    const name = utf8Text(key) ?? "";
    this.deliveredKeys.push(name);
    const values = siblings.length > 0 ? siblings : expired ? [] : [version];
    const texts = values.flatMap((one) =>
      one?.content === undefined ? [] : [utf8Text(one.content.value) ?? ""],
    );
    if (texts.length === 0) this.values.delete(name);
    else this.values.set(name, texts.toSorted().join("+"));
  }
}
