import type { ComponentChildren } from "preact";
import { accessToken, setAccessToken } from "../kit/api.ts";
import { Failure } from "../kit/parts.tsx";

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
