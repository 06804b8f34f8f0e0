import { useMutation } from "@tanstack/preact-query";
import { useState, useLayoutEffect } from "preact/hooks";
import { login } from "../../parts/login.ts";
import { Card } from "../../parts/card.tsx";
import { Notice } from "../../parts/notice.tsx";
import { user } from "../node/user.ts";
import { confirmLeave } from "../navigation/unsaved.ts";
import { hasViews, logIn, logOut, wasEnded } from "./session.ts";
import { ErrorNotice } from "../../parts/error-notice.tsx";

/** The login form, which replaces the page while nobody is logged in. */
export function LogIn() {
  const [typed, setTyped] = useState("");
  const { error, isIdle, isPending, mutate } = useMutation({ mutationFn: logIn });
  useLayoutEffect(() => {
    document.title = "Quorate: log in";
  }, []);
  const send = (event: Event): void => {
    event.preventDefault();
    mutate(typed.trim());
  };
  return (
    <main class="login stack">
      <h1 class="brand">
        <img src="./console/icon.svg" alt="" /> Quorate
      </h1>
      <Card title="Authentication required">
        <form class="stack" onSubmit={send}>
          {isIdle && wasEnded.value && (
            <Notice tone="warn">Your token was revoked, or you logged out in another tab.</Notice>
          )}
          {hasViews.value && (
            <Notice tone="quiet">
              To continue with your unsaved changes, log in as the same user. Any other login
              discards them.
            </Notice>
          )}
          {error !== null && <ErrorNotice error={error} />}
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
          <button class="primary" type="submit" disabled={isPending}>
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
  if (login.value === undefined) return null;
  return (
    <button type="button" class="plain" onClick={() => confirmLeave() && logOut()}>
      Log out
    </button>
  );
}
