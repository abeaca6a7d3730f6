/** Loads the access tokens of a backup, and lists them. */
import type { Api } from "../../http/openapi/api.ts";
import { getJson } from "../../program/remote/connection.ts";
import { tokenTable } from "../../program/text/token-table.ts";
import type { StoredTokens } from "../cluster/backup-files.ts";
import { BACKUP_PATH, type Session } from "../cluster/backup-session.ts";

/** Keeps a request below the limit for admin bodies, with the longest token. */
const REQUEST_CHARACTERS = 32 * 1024;

export type ListedToken = Api<"Tokens">["tokens"][number];

export async function listTokens(session: Session): Promise<readonly ListedToken[]> {
  const admin = await session.admin();
  const list = () => getJson<Api<"Tokens">>(admin, "/v1/tokens");
  return (await session.retryClosing(list)).tokens;
}

/** Returns the tokens as the cluster now has them. */
export async function loadTokens(
  session: Session,
  tokens: StoredTokens,
): Promise<readonly ListedToken[]> {
  let batch: StoredTokens[number][] = [];
  for (const [index, token] of tokens.entries()) {
    batch.push(token);
    const body = JSON.stringify({ tokens: batch });
    if (body.length < REQUEST_CHARACTERS && index < tokens.length - 1) continue;
    const request = {
      method: "POST",
      target: `${BACKUP_PATH}/tokens`,
      body,
      // Only the session retries, after a check: once tokens close a new cluster, it no longer tells its id.
      repeatable: false,
      accept: [200],
    } as const;
    await session.retryClosing(async () => (await session.admin()).send(request));
    batch = [];
  }
  const ids = new Set(tokens.map(({ id }) => id));
  return (await listTokens(session)).filter(({ id }) => ids.has(id));
}

export function describeTokens(tokens: readonly ListedToken[], nowMs: number): string {
  return `${tokenTable(tokens, nowMs)}A token that another cluster revoked after the backup is valid here: revoke it with \`gyre token revoke\`.\n`;
}
