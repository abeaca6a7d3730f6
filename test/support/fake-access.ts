/** Access tokens of one node, without a cluster. */
import type {
  ClientAccess,
  NewToken,
  Openness,
  StoredToken,
  TokenView,
  Unreached,
} from "../../src/cluster/access/client-access.ts";

const ALL_REACHED: Unreached = { away: [] };

export class FakeAccess implements ClientAccess {
  readonly tokens = new Map<string, TokenView>();
  state: Openness = "open";
  isOpenAnyway = false;
  isIncomplete = false;
  version = 0;
  untold = ALL_REACHED;
  isCertain = true;
  isFull = false;

  openness(): Openness {
    return this.state;
  }

  find(id: string): TokenView | undefined {
    return this.tokens.get(id);
  }

  all(): readonly TokenView[] {
    return [...this.tokens.values()];
  }

  stored(): readonly StoredToken[] {
    return this.all().map(({ id, isRevoked, digest }) => ({ id, isRevoked, body: digest }));
  }

  load(): Promise<"stored" | "uncertain" | "full"> {
    if (this.isFull) return Promise.resolve("full");
    return Promise.resolve(this.isCertain ? "stored" : "uncertain");
  }

  create(token: NewToken): Promise<Unreached | "full"> {
    if (this.isFull) return Promise.resolve("full");
    this.state = "closed";
    this.set({ ...token, createdAtMs: 1_767_225_600_000, isRevoked: false });
    return Promise.resolve(this.untold);
  }

  revoke(id: string): Promise<(Unreached & { readonly isCertain: boolean }) | undefined> {
    const token = this.tokens.get(id);
    if (token === undefined) return Promise.resolve(undefined);
    this.set({ ...token, isRevoked: true });
    return Promise.resolve({ ...this.untold, isCertain: this.isCertain });
  }

  set(token: TokenView): void {
    this.tokens.set(token.id, token);
    this.version++;
  }
}
