import { promisify } from "node:util";
import express from "express";
import session from "express-session";
import { KvClient } from "quorate-client";
import { createSessionStore } from "quorate-client/express-session";

const local = "http://127.0.0.1:7080,http://127.0.0.1:7081,http://127.0.0.1:7082";
const kv = new KvClient({ endpoints: process.env.KV_ENDPOINTS ?? local });
const bucket = "sessions";

const app = express();
app.use(
  session({
    store: createSessionStore(session, { client: kv, bucket }),
    secret: process.env.SESSION_SECRET ?? "for this example only",
    // Each request renews the session for 30 minutes, and writes it only if it has changed.
    cookie: { maxAge: 30 * 60_000, sameSite: "lax" },
    rolling: true,
    resave: false,
    saveUninitialized: false,
  }),
);

// A real application checks a password here.
app.post("/login/:user", async (request, response) => {
  // A new session id at login prevents session fixation.
  await promisify(request.session.regenerate.bind(request.session))();
  request.session.user = request.params.user;
  // Save before responding, so that a failure reaches the user as an error.
  await promisify(request.session.save.bind(request.session))();
  response.type("text").send(`hello, ${request.params.user}\n`);
});

app.get("/me", (request, response) => {
  const { user } = request.session;
  if (user === undefined) response.status(401).type("text").send("not logged in\n");
  else response.type("text").send(`${user}\n`);
});

app.post("/logout", async (request, response) => {
  await promisify(request.session.destroy.bind(request.session))();
  response.type("text").send("goodbye\n");
});

const port = Number(process.env.PORT ?? 3000);
app.listen(port, "127.0.0.1", (error) => {
  if (error) throw error;
  console.log(`listening on http://127.0.0.1:${port}`);
});
