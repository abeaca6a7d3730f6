/** Lists access tokens, in the same way for every command. */
import type { Api } from "../../http/openapi/api.ts";
import { isoTime, table, terminalName } from "./output.ts";

type TokenView = Api<"Tokens">["tokens"][number];
type GrantView = NonNullable<TokenView["grants"]>[number];

export function tokenTable(tokens: readonly TokenView[], nowMs: number): string {
  if (tokens.length === 0) return "There are no access tokens\n";
  const rows = tokens.map((token) => [
    token.id,
    terminalName(token.name) || "-",
    stateOf(token, nowMs),
    token.grants === null
      ? "unknown to this node's version"
      : token.grants.map((grant) => grantText(grant) + endText(grant)).join("; "),
    isoTime(token.created * 1000),
  ]);
  return table(["ID", "NAME", "STATE", "ALLOWS", "CREATED"], rows);
}

function stateOf({ revoked, expires }: TokenView, nowMs: number): string {
  if (revoked) return "revoked";
  if (expires === null) return "valid";
  return `${expires * 1000 <= nowMs ? "expired" : "until"} ${isoTime(expires * 1000)}`;
}

function endText({ ended, deletedId }: GrantView): string {
  if (ended === undefined) return "";
  return ` (ended: namespace ${deletedId === undefined ? "" : `${deletedId} `}was deleted)`;
}

function grantText({ allow, namespace, prefix }: GrantView): string {
  const rights = allow.join(",");
  if (namespace === undefined) return rights;
  const place = namespace === "*" ? "all namespaces" : namespace;
  return `${rights} in ${place}${prefix === undefined ? "" : `, keys ${terminalName(prefix)}...`}`;
}
