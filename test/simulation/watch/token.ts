/** An access token that a reader uses until it is revoked. The nodes are open anyway, so other clients need none. */
import { decode } from "@msgpack/msgpack";
import { TOKEN_META } from "../../../src/cluster/access/access-store.ts";
import { decodeRow } from "../../../src/cluster/access/token-row.ts";
import { Keyring } from "../../../src/cluster/peers/auth/keyring.ts";
import type { WireValue } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { sealedBytes, sealedKeyText } from "../../../src/core/access/sealed-key.ts";
import { urlOf } from "../client-call.ts";
import { askAndWait } from "../forming.ts";
import { simCrypto } from "../sim-crypto.ts";
import { SECRET, type World } from "../world.ts";

export class Token {
  readonly authorization: string;
  readonly #world: World;
  readonly #id: string;

  private constructor(world: World, id: string, text: string) {
    this.#world = world;
    this.#id = id;
    this.authorization = `Bearer ${text}`;
  }

  /** It may read and list all keys. REQUIRES: a formed cluster without faults. */
  static async create(world: World): Promise<Token> {
    const spaces = new Set([...world.ledger.keys.values()].map(({ space }) => space));
    const grants = [...spaces].map((namespace) => ({ allow: ["read", "list"], namespace }));
    const body = JSON.stringify({ name: "reader", grants });
    const init = { method: "POST", headers: adminHeaders(world), body };
    const made = await askAndWait(world, 0, "/v1/tokens", init);
    if (made.status !== 201) throw new Error(`the token was not made: ${made.status}`);
    return new Token(world, String(made["id"]), String(made["token"]));
  }

  /** One attempt, which may fail. */
  revokeAt(node: number): void {
    const world = this.#world;
    const { process } = world.node(node);
    const init = { method: "DELETE", headers: adminHeaders(world) };
    const request = new Request(urlOf(node, `/v1/tokens/${this.#id}`, ""), init);
    world.trace.add(world.nowMs, `token revoked at ${node}`);
    process?.deliver(() => {
      Promise.resolve(process.node?.fetch(request)).catch((error: unknown) => {
        if (process.alive) world.violate("watch-tokens", `the revocation fails: ${error}`);
      });
    });
  }

  /** Whether the node has stored the revocation. */
  isRevokedAt(node: number): boolean {
    const row = this.#world.node(node).disk.meta(TOKEN_META + this.#id);
    return row !== undefined && decodeRow(decode(row) as WireValue).isRevoked;
  }
}

function adminHeaders({ clock }: World): Record<string, string> {
  const madeAtMs = Math.floor(clock.wallMs());
  const { key } = new Keyring(simCrypto, [SECRET]).active("first-token");
  const mac = simCrypto.hmacSha256(key, sealedBytes(madeAtMs));
  return { authorization: `Bearer ${sealedKeyText({ madeAtMs, mac })}` };
}
