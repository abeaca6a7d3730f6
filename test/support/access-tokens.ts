/** Access tokens for tests: known to a FakeAccess, and presented as a header. */
import { createHash } from "node:crypto";
import type { TokenView } from "../../src/cluster/access/client-access.ts";
import {
  makeToken,
  TOKEN_ID_BYTES,
  TOKEN_SECRET_BYTES,
  tokenText,
} from "../../src/core/access/access-token.ts";
import type { Grant } from "../../src/core/access/permit.ts";
import type { FakeAccess } from "./fake-access.ts";

let count = 0;

/** The text of a new token that the node knows. */
export function addToken(
  access: FakeAccess,
  grants: readonly Grant[] | null,
  changes: Partial<TokenView> = {},
): string {
  count++;
  // Must differ from the bytes that a world under test draws, however many tokens earlier tests have made.
  const id = new Uint8Array(TOKEN_ID_BYTES);
  new DataView(id.buffer).setUint32(0, count);
  const token = makeToken(id, new Uint8Array(TOKEN_SECRET_BYTES).fill(255 - (count % 80)));
  const digest = new Uint8Array(createHash("sha256").update(token.secret).digest());
  access.state = "closed";
  access.set({
    id: token.id,
    digest,
    name: "",
    createdAtMs: 0,
    expiresAtMs: 0,
    isRevoked: false,
    grants,
    ...changes,
  });
  return tokenText(token);
}

export function bearer(token: string): { readonly authorization: string } {
  return { authorization: `Bearer ${token}` };
}
