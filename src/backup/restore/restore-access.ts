/** Keeps the keys of a backup that has access tokens from being served without one, also while they are loaded. */
import { GyreError } from "../../client/contract/errors.ts";
import { counted } from "../../core/base/counted.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError } from "../../program/platform/errors.ts";
import { getJson, givenToken, jsonOf } from "../../program/remote/connection.ts";
import type { Catalog, Session, SessionFlags } from "../cluster/backup-session.ts";
import type { Backup } from "../cluster/verify-backup.ts";

export interface AccessFlags extends SessionFlags {
  readonly namespace?: string | undefined;
  readonly "with-tokens"?: boolean | undefined;
  readonly "insecure-allow-anonymous"?: boolean | undefined;
}

/** Longer than any restore. Only a killed command leaves the token valid, and then nobody has its secret. */
const OWN_TOKEN_LIFE_SECONDS = 30 * 86_400;
const UNLESS_MEANT = "If they are meant to be open, add --insecure-allow-anonymous";

export class RestoreAccess {
  readonly #session: Session;
  readonly #backup: Backup;
  readonly #flags: AccessFlags;
  readonly withTokens: boolean;
  #ownTokenId: string | undefined;

  constructor(session: Session, backup: Backup, flags: AccessFlags) {
    this.#session = session;
    this.#backup = backup;
    this.#flags = flags;
    this.withTokens = flags["with-tokens"] === true && backup.tokens.length > 0;
  }

  /** The session's first catalog. An earlier run may have closed the cluster, and the same command must resume. */
  async firstCatalog(): Promise<Catalog> {
    try {
      return await this.#session.catalog();
    } catch (error) {
      const isRefused = error instanceof GyreError && error.code === "unauthorized";
      if (!isRefused || !this.withTokens || !(await this.#hasOnlySecret())) throw error;
      await this.#createOwnToken();
      return await this.#session.catalog();
    }
  }

  async #hasOnlySecret(): Promise<boolean> {
    if (this.#flags["cluster-secret-file"] === undefined) return false;
    if (this.#flags["token-file"] !== undefined) return false;
    return (await givenToken(this.#session.platform, {})) === undefined;
  }

  /** Changes nothing. @throws CliError if the restore would open keys that needed a token. */
  async refuseOpening(target: Catalog): Promise<void> {
    const { tokens, manifest } = this.#backup;
    if (tokens.length === 0 || this.#flags["insecure-allow-anonymous"] === true) return;
    const problem = `Nothing was restored: the backup's keys were behind ${counted(tokens.length, "access token")}`;
    if (target.tokens === 0 && !this.withTokens) {
      const orRestore =
        this.#flags.namespace === undefined
          ? "Add --with-tokens --cluster-secret-file FILE to restore them too, or create"
          : "Create";
      throw new CliError(
        `${problem}, and this cluster has none. ${orRestore} an admin token with \`gyre token create operator --allow admin\` and pass it with --token-file. ${UNLESS_MEANT}`,
      );
    }
    // The flag of a node that already serves this cluster's keys is the operator's choice for those very keys.
    if (manifest.cluster === target.clusterId) return;
    const session = this.#session;
    const { nodes } = await session.retry(() =>
      getJson<Api<"Cluster">>(session.client, "/v1/cluster"),
    );
    const open = nodes.filter(({ openAnyway }) => openAnyway).map(({ id, url }) => url || id);
    if (open.length === 0) return;
    throw new CliError(
      `${problem}, but requests need none at ${open.join(", ")}. Restart these nodes without --insecure-allow-anonymous (embedded ones without \`open\`). ${UNLESS_MEANT} to this command`,
    );
  }

  /**
   * Call before the first key is written. A cluster's first token closes it. The backup holds only the hashes of its
   * tokens, so the restore makes one that it can use itself.
   */
  async closeCluster(target: Catalog): Promise<void> {
    if (this.withTokens && target.tokens === 0)
      await this.#session.retryClosing(() => this.#createOwnToken());
  }

  async #createOwnToken(): Promise<void> {
    const session = this.#session;
    const expires = Math.floor(session.platform.clock.wallMs() / 1000) + OWN_TOKEN_LIFE_SECONDS;
    const body = JSON.stringify({ name: "gyre restore", grants: [{ allow: ["admin"] }], expires });
    const request = { method: "POST", target: "/v1/tokens", body, accept: [201] } as const;
    const response = await (await session.admin()).send({ ...request, repeatable: false });
    const { id, token } = jsonOf<Api<"CreatedToken">>(response);
    this.#ownTokenId = id;
    await session.useToken(token);
  }

  /** Call however the restore ends. The cluster stays closed. A failure here must not hide the restore's outcome. */
  async revokeOwnToken(): Promise<void> {
    const id = this.#ownTokenId;
    if (id === undefined) return;
    const request = { method: "DELETE", target: `/v1/tokens/${id}`, accept: [200] } as const;
    try {
      await (await this.#session.admin()).send({ ...request, repeatable: true });
    } catch (error) {
      if (!(error instanceof GyreError)) throw error;
      await this.#session.platform.stderr.write(
        `Cannot revoke the restore's own access token (${error.message}). Nobody has its secret. To revoke it: gyre token revoke ${id}\n`,
      );
    }
  }
}
