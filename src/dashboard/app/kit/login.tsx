import type { ComponentChildren } from "preact";
import { accessToken, setAccessToken } from "./api.ts";
import { Failure, useReveal } from "./parts.tsx";
import { Store, useStore } from "./store.ts";

/** The error with which the node refuses the tab's token, while it does. */
export const tokenRefusal = new Store<unknown>(undefined);

function submit(event: Event): void {
  event.preventDefault();
  setAccessToken(String(new FormData(event.target as HTMLFormElement).get("token")).trim());
}

export function Login({
  error,
  children,
}: {
  readonly error?: unknown;
  readonly children: ComponentChildren;
}) {
  return (
    <form id="login" class="card stack" onSubmit={submit}>
      <h2>Enter an access token</h2>
      <p class="soft">{children}</p>
      <input
        name="token"
        type="password"
        class="mono"
        aria-label="Access token"
        placeholder="gyre_…"
        pattern="\s*[!-~]+\s*"
        autocomplete="off"
        required
      />
      <button type="submit" class="main">
        Use it in this tab
      </button>
      {accessToken.value !== "" && <Failure error={error} />}
    </form>
  );
}

/** For a dialog, which makes the page behind it inert. */
export function LoginAgain() {
  const error = useStore(tokenRefusal);
  return error === undefined ? null : <RevealedLogin error={error} />;
}

function RevealedLogin({ error }: { readonly error: unknown }) {
  return (
    <div ref={useReveal()}>
      <Login error={error}>The cluster needs one to go on. Your input above is kept.</Login>
    </div>
  );
}
