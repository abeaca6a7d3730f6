import type { Api } from "../../../http/openapi/api.ts";
import { accessToken, getJson, sendJson, statusOf } from "../kit/api.ts";
import type { Namespace } from "../kit/catalog.ts";
import { Dialog, openDialog } from "../kit/dialog.tsx";
import { Login } from "../kit/login.tsx";
import { Failure, Name, Table, Time } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { SLOW_POLL_MS } from "../model/limits.ts";
import { NewToken } from "./new-token.tsx";
import { reachWarnings } from "./reach.tsx";

type Token = Api<"Tokens">["tokens"][number];

interface RowProps {
  readonly token: Token;
  readonly reload: () => void;
}

const isOwn = ({ id }: Token) => accessToken.value.startsWith(`gyre_${id}_`);

export function TokensView({ namespaces }: { readonly namespaces: readonly Namespace[] }) {
  const { value, error, reload } = useResource(
    (signal) => getJson<Api<"Tokens">>("/v1/tokens", signal),
    SLOW_POLL_MS,
  );
  if (statusOf(error) === 401 || statusOf(error) === 403) {
    return (
      <Login error={error}>
        Managing tokens needs an admin token, even in an open cluster. Create the first one with{" "}
        <code>gyre token create NAME --allow admin</code>, which needs the cluster secret.
      </Login>
    );
  }
  if (value === undefined) return <Failure error={error} />;
  const tokens = value.tokens.toSorted(
    (a, b) => Number(a.revoked) - Number(b.revoked) || b.created - a.created,
  );
  return (
    <section class="stack">
      <div class="row">
        <h2 class="grow">Access tokens</h2>
        <button
          type="button"
          class="main"
          onClick={() => openDialog(<NewToken namespaces={namespaces} reload={reload} />)}
        >
          New token
        </button>
      </div>
      <Failure error={error} />
      <div class="card">
        <Table id="tokens" columns={["Token", "Allows", "Created", "Expires", "State", ""]}>
          {tokens.map((token) => (
            <Row key={token.id} token={token} reload={reload} />
          ))}
        </Table>
      </div>
    </section>
  );
}

function stateOf({ revoked, expires }: Token): string {
  if (revoked) return "revoked";
  return expires !== null && expires * 1000 <= Date.now() ? "expired" : "active";
}

function Row(props: RowProps) {
  const { token } = props;
  const state = stateOf(token);
  return (
    <tr>
      <td>
        <b>
          <Name text={token.name || "unnamed"} />
        </b>{" "}
        {isOwn(token) && <span class="badge">this tab</span>}
        <p class="mono soft">{token.id}</p>
      </td>
      <td>
        {token.grants?.map((grant, index) => <GrantText key={index} {...grant} />) ??
          "unknown to this node"}
      </td>
      <td data-label="created">
        <Time seconds={token.created} />
      </td>
      <td data-label="expires">
        {token.expires === null ? "never" : <Time seconds={token.expires} />}
      </td>
      <td>
        <span class={state === "active" ? "badge up" : "badge"}>{state}</span>
      </td>
      <td>
        {!token.revoked && (
          <button
            type="button"
            aria-label={`Revoke ${token.name || token.id}`}
            onClick={() => openDialog(<Revoke {...props} />)}
          >
            Revoke
          </button>
        )}
      </td>
    </tr>
  );
}

function GrantText({ allow, namespace, prefix, ended }: NonNullable<Token["grants"]>[number]) {
  return (
    <p>
      {allow.join(", ")}
      {namespace && ` in ${namespace === "*" ? "all namespaces" : namespace}`}
      {prefix && (
        <>
          , prefix{" "}
          <code>
            <Name text={prefix} />
          </code>
        </>
      )}{" "}
      {ended && <span class="badge">ended: its namespace was deleted</span>}
    </p>
  );
}

function Revoke({ token, reload }: RowProps) {
  const submit = async (): Promise<void> => {
    const warnings = reachWarnings(
      await sendJson<Api<"RevokedToken">>("DELETE", `/v1/tokens/${token.id}`).finally(reload),
    );
    if (warnings.length > 0) openDialog(<Dialog title="The token is revoked">{warnings}</Dialog>);
  };
  return (
    <Dialog title="Revoke the token" action="Revoke" isDangerous onSubmit={submit}>
      <p>
        Requests with “<Name text={token.name || token.id} />” will be refused. This cannot be
        undone.
      </p>
      {isOwn(token) && <p class="caution">This tab uses that token.</p>}
    </Dialog>
  );
}
