// Holds a lock, and exits if it is lost. The load generator cannot do that: it stalls for seconds while it connects.
import { KvClient } from "../../src/client/client.ts";
import { messageOf } from "../../src/core/errors.ts";

process.once("disconnect", () => process.exit(0));
const client = new KvClient({ endpoints: process.argv.slice(2) });
const { signal } = await client.lock("held", { bucket: "strong" });
signal.addEventListener("abort", () => {
  console.error(messageOf(signal.reason));
  process.exit(1);
});
process.send?.("held");
