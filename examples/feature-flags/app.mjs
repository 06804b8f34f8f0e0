import { KvClient } from "quorate-client";

const local = "http://127.0.0.1:7080,http://127.0.0.1:7081,http://127.0.0.1:7082";
const kv = new KvClient({ endpoints: process.env.KV_ENDPOINTS ?? local });

// A lookup such as `flags.get("dark-mode")?.text()` costs no request, and works while the cluster is down.
const flags = kv.liveCopy("flags", {
  onChange: show,
  onStatus: ({ state }) => console.error(`status: ${state}`),
});
await flags.ready;
show();

function show() {
  const texts = [...flags].map(([key, flag]) => [key, flag.text()]);
  console.log(`flags: ${JSON.stringify(Object.fromEntries(texts))}`);
}
