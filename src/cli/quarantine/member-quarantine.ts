/** One member's quarantine, through the routes that its version has. */

import type { GyreClient } from "../../client/client.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError } from "../../program/platform/errors.ts";
import { jsonOf } from "../../program/remote/connection.ts";

type ListedRow = Api<"QuarantineRows">["rows"][number];
/** Nodes up to 0.6.0 give a row no id and no sequence. */
export type Row = Omit<ListedRow, "id" | "sequence"> & Partial<Pick<ListedRow, "id" | "sequence">>;
export type RowSibling = Row["siblings"][number];

export interface Filter {
  readonly namespaceId?: number | undefined;
  readonly prefix?: string | undefined;
  /** REQUIRES: `namespaceId`. */
  readonly key?: string | undefined;
}

interface Page {
  readonly rows: readonly Row[];
  readonly cursor: string | null;
}

export class MemberQuarantine {
  readonly id: string;
  /** True once the member has turned out to run 0.6.0 or older, which cannot drop rows. */
  isOld = false;
  readonly #client: GyreClient;

  /** REQUIRES: `client` reaches this member alone. */
  constructor(id: string, client: GyreClient) {
    this.id = id;
    this.#client = client;
  }

  get name(): string {
    return this.id.slice(0, 8);
  }

  /** The matching rows, in pages that are never empty. Rows may be dropped between two pages. */
  async *pages(filter: Filter, withValues: boolean): AsyncGenerator<readonly Row[]> {
    let cursor: string | null = null;
    do {
      const page: Page = await this.#page(filter, withValues, cursor);
      if (page.rows.length > 0) yield page.rows;
      if (cursor !== null && page.cursor === cursor) {
        throw new CliError(
          `Cannot list the quarantine of node ${this.name}: a page repeats. Stop the node, and check it with \`gyre verify\``,
        );
      }
      cursor = page.cursor;
    } while (cursor !== null);
  }

  /** Returns how many were dropped. Rows without an id stay, as do those that have changed since they were listed. */
  async drop(rows: readonly Row[]): Promise<number> {
    const ids = rows.flatMap(({ id }) => id ?? []);
    if (ids.length === 0) return 0;
    const response = await this.#client.send({
      method: "POST",
      target: "/v1/quarantine/drop",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ node: this.id, ids }),
      // A repeat would be harmless, but would count none of the rows.
      repeatable: false,
      accept: [200],
    });
    return jsonOf<Api<"QuarantineDrop">>(response).dropped;
  }

  async #page(filter: Filter, withValues: boolean, cursor: string | null): Promise<Page> {
    if (this.isOld) return await this.#oldPage(filter, withValues, cursor);
    const options = { ...filter, values: withValues, cursor };
    const response = await this.#get("/v1/quarantine/rows", options, [200, 404]);
    if (response.status === 404) {
      this.isOld = true;
      return await this.#oldPage(filter, withValues, cursor);
    }
    const page = jsonOf<Api<"QuarantineRows">>(response);
    if (page.node === this.id) return page;
    throw new CliError(
      `Cannot list the quarantine of node ${this.name}: another node responds at ${response.endpoint}. Give --url an address of one node, not of a load balancer`,
    );
  }

  async #oldPage(filter: Filter, withValues: boolean, cursor: string | null): Promise<Page> {
    const page = jsonOf<Api<"Quarantine">>(await this.#get("/v1/quarantine", { cursor }, [200]));
    const rows = page.rows
      .filter(({ namespaceId }) => namespaceId === (filter.namespaceId ?? namespaceId))
      .filter(({ key }) => key === (filter.key ?? key) && key.startsWith(filter.prefix ?? ""))
      .map((row) => ({
        ...row,
        damaged: false,
        siblings: row.siblings.map(({ value, ...sibling }) => ({
          ...sibling,
          ...(withValues && { value }),
          valueBytes: atob(value).length,
        })),
      }));
    return { rows, cursor: page.cursor };
  }

  #get(path: string, options: object, accept: readonly number[]) {
    const given = Object.entries(options).filter(([, value]) => (value ?? null) !== null);
    const query = given.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join("&");
    const target = query === "" ? path : `${path}?${query}`;
    return this.#client.send({ method: "GET", target, repeatable: true, accept });
  }
}

/** The values that a get could return, oldest first. */
export function liveSiblings({ siblings }: Row, nowMs: number): RowSibling[] {
  return siblings
    .filter(({ deleted, expiresAtMs }) => !deleted && (expiresAtMs === 0 || expiresAtMs > nowMs))
    .sort((a, b) => a.stamp - b.stamp);
}
