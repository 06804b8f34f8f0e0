import { hasCode, KvClient } from "quorate-client";

const local = "http://127.0.0.1:7080,http://127.0.0.1:7081,http://127.0.0.1:7082";
const kv = new KvClient({ endpoints: process.env.KV_ENDPOINTS ?? local });
const bucket = "flags";

/**
 * The application reads this copy: a lookup costs no request, and works while the cluster is down.
 * @type {Map<string, string>}
 */
let flags = new Map();

for (;;) {
  try {
    await subscribe();
  } catch (error) {
    // The client retries temporary failures itself. This error means that the copy must be rebuilt.
    if (!hasCode(error, "cursor-too-old")) throw error;
  }
}

async function subscribe() {
  // Without `since`, the feed starts with all existing keys. Use the copy only once it is complete.
  const copy = new Map();
  let page = await kv.changesPage(bucket, { values: true });
  for (;;) {
    for (const change of page.changes) apply(change, copy);
    if (page.isCurrent) break;
    page = await kv.changesPage(bucket, { since: page.cursor, values: true });
  }
  flags = copy;
  show();

  for await (const change of kv.changes(bucket, { since: page.cursor, values: true })) {
    apply(change, flags);
    show();
  }
}

/**
 * @param {import("quorate-client").ChangedValue} change
 * @param {Map<string, string>} copy
 */
function apply(change, copy) {
  if (change.kind === "value") copy.set(String(change.key), change.text());
  else copy.delete(String(change.key)); // deleted, or expired
}

function show() {
  console.log(`flags: ${JSON.stringify(Object.fromEntries(flags))}`);
}
