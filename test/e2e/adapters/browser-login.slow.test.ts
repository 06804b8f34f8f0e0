import { once } from "node:events";
import type { AddressInfo } from "node:net";
import express from "express";
import session from "express-session";
import { expect, onTestFinished, test } from "vitest";
import { createSessionStore } from "../../../src/client/adapters/express-session.ts";
import { openBrowser } from "../../support/browser.ts";
import { needs } from "../../support/needs.ts";
import { useCluster } from "./use-cluster.ts";

const cluster = useCluster({ sessions: { mode: "strong" } });

// express-session sends the redirect's headers before the save has finished, and a browser follows them at once.
test.skipIf(!needs("chromium"))(
  "with express-session, Chromium is logged in on the page that a login redirects to (200 times)",
  async () => {
    const store = createSessionStore(session, { client: cluster.client, bucket: "sessions" });
    const app = express().use(
      session({ store, secret: "test", resave: false, saveUninitialized: false }),
    );
    app.get("/login/:name", (request, response) => {
      request.session.regenerate(() => {
        Object.assign(request.session, { name: request.params.name });
        response.redirect("/me");
      });
    });
    app.get("/me", (request, response) => {
      response.send(Reflect.get(request.session, "name") ?? "logged out");
    });
    const server = app.listen(0, "127.0.0.1");
    onTestFinished(() => void server.close());
    await once(server, "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

    await using browser = await openBrowser();
    const page = await browser.newPage();
    const lost: number[] = [];
    for (let login = 0; login < 200; login += 1) {
      const response = await page.goto(`${url}/login/user${login}`);
      if ((await response?.text()) !== `user${login}`) lost.push(login);
    }
    expect(lost).toEqual([]);
  },
);
