import { useState } from "preact/hooks";
import { logIn, token } from "../../parts/request.ts";
import { Card } from "../../parts/card.tsx";
import { Notice } from "../../parts/notice.tsx";
import { refreshNodes } from "../node/nodes.ts";
import { user } from "../node/user.ts";
import { confirmLeave } from "../navigation/unsaved.ts";

/** The login form, which replaces the page while the node responds with 401. */
export function LogIn() {
  const [typed, setTyped] = useState("");
  const send = (event: Event): void => {
    event.preventDefault();
    logIn(typed.trim());
    void refreshNodes();
  };
  return (
    <main class="login stack">
      <h1 class="brand">
        <img src="./console/icon.svg" alt="" /> Quorate
      </h1>
      <Card title="Authentication required">
        <form class="stack" onSubmit={send}>
          {token.value !== "" && <Notice tone="bad">Invalid token. Check it and try again.</Notice>}
          <label>
            <span>Token</span>
            <input
              type="password"
              autocomplete="off"
              required
              autofocus
              value={typed}
              onInput={({ currentTarget }) => setTyped(currentTarget.value)}
            />
          </label>
          <p class="small soft">
            This cluster requires an access token. An operator can create one with{" "}
            <code>kv user add</code>. The token is kept until you close this tab.
          </p>
          <button class="primary" type="submit">
            Log in
          </button>
        </form>
      </Card>
    </main>
  );
}

/** The user's name and role, whether a token or a client certificate identifies the user. */
export function CurrentUser() {
  if (user.value === undefined) return null;
  const { name, role, requestsPerSecond } = user.value;
  const limit =
    requestsPerSecond === undefined ? "" : `, limited to ${requestsPerSecond} requests/s per node`;
  return (
    <span class="user" title={`Logged in as ${name} (${role})${limit}`}>
      <strong>{name}</strong> <span class="soft">{role}</span>
    </span>
  );
}

export function LogOut() {
  if (token.value === "") return null;
  const leave = (): void => {
    if (!confirmLeave()) return;
    logIn("");
    void refreshNodes();
  };
  return (
    <button type="button" class="plain" onClick={leave}>
      Log out
    </button>
  );
}
