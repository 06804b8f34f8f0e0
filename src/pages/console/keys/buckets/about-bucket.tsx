import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { historyText, quotaText, usageCells } from "../../../../health/usage-text.ts";
import { Card } from "../../../parts/card.tsx";
import { linkTo } from "../../navigation/place.ts";
import { UsageCaveats } from "../../node/usage-caveats.tsx";
import { useUsage } from "../../node/use-usage.ts";
import { Facts } from "../value/facts.tsx";
import { spanText } from "../value/format.ts";
import { sizeText } from "../../../../core/config/byte-size.ts";
import { modeText, quorumText } from "./format.ts";

/** The bucket summary, shown until the user selects a key. */
export function AboutBucket({ bucket }: { bucket: Bucket }) {
  const { name, mode, ttlSeconds, valueBytesMax, changes, historySeconds } = bucket;
  const usage = useUsage();
  const figures = usage?.buckets.find((one) => one.name === name);
  const [keys, size, tombstones] = usageCells(figures);
  return (
    <Card
      title={`Bucket ${name}`}
      aside={<a href={linkTo("cluster", "buckets", name)}>Guarantees and settings</a>}
    >
      <div class="stack">
        <Facts
          facts={[
            ["Keys (estimate)", keys],
            ["Size (estimate)", size],
            ["Tombstones (estimate)", tombstones],
            ["Quota", bucket.quotaBytes === undefined ? "none" : quotaText(figures)],
            ["Mode", modeText(mode)],
            ["Replication", quorumText(bucket)],
            ["Partition segments", `${bucket.partitionSegments ?? "none"}`],
            ["Default TTL", ttlSeconds === null ? "none" : spanText(ttlSeconds * 1_000)],
            ["Max value size", sizeText(valueBytesMax)],
            ["Change feed", changes === "on" ? "on" : "off"],
            ["History", historySeconds ? spanText(historySeconds * 1_000) : "off"],
            ...(historySeconds ? [["History size (estimate)", historyText(figures)] as const] : []),
          ]}
        />
        <UsageCaveats usage={usage} />
        <p class="soft">Select a key to see its value and replicas.</p>
      </div>
    </Card>
  );
}
