import express from "express";
import { KvClient } from "quorate-client";

const LIMIT = 10;
const WINDOW_SECONDS = 60;

const local = "http://127.0.0.1:7080,http://127.0.0.1:7081,http://127.0.0.1:7082";
const kv = new KvClient({ endpoints: process.env.KV_ENDPOINTS ?? local });
const bucket = "rate-limits";

const app = express();

// A fixed window for each client address, shared by all servers. If the cluster cannot count a
// request, `increment` throws and express responds with 500: the limiter fails closed.
app.use(async (request, response, next) => {
  const key = `address/${request.ip}`;
  // The first increment creates the counter, and its TTL is the window. Later ones keep that expiry.
  const counter = await kv.increment(key, {
    bucket,
    max: LIMIT,
    ttlSeconds: WINDOW_SECONDS,
  });
  const resetMs = new Date(counter.expiresAt ?? Date.now()).getTime();
  response.set({
    "X-RateLimit-Limit": LIMIT,
    "X-RateLimit-Remaining": LIMIT - counter.value,
    "X-RateLimit-Reset": Math.ceil(resetMs / 1000),
  });
  if (counter.kind === "counted") {
    // Server errors do not count. A refund does nothing if the counter has expired meanwhile.
    response.once("finish", () => {
      if (response.statusCode >= 500) kv.refund(key, { bucket }).catch(console.error);
    });
    return next();
  }
  response.set("Retry-After", String(Math.max(1, Math.ceil((resetMs - Date.now()) / 1000))));
  response.status(429).type("text").send("too many requests\n");
});

app.get("/", (_request, response) => {
  response.type("text").send("ok\n");
});

const port = Number(process.env.PORT ?? 3000);
app.listen(port, "127.0.0.1", (error) => {
  if (error) throw error;
  console.log(`listening on http://127.0.0.1:${port}`);
});
