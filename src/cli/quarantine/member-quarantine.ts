/** One member's quarantine. */

import type { GyreClient } from "../../client/client.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError } from "../../program/platform/errors.ts";
import { jsonOf, sendGet } from "../../program/remote/connection.ts";

export type Row = Api<"QuarantineRows">["rows"][number];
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

  /** Returns how many were dropped. Rows that have changed since they were listed stay. */
  async drop(rows: readonly Row[]): Promise<number> {
    const ids = rows.map(({ id }) => id);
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
    const query = Object.entries({ ...filter, values: withValues, cursor })
      .flatMap(([name, value]) =>
        value === null || value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
      )
      .join("&");
    const response = await sendGet(this.#client, `/v1/quarantine/rows?${query}`);
    const page = jsonOf<Api<"QuarantineRows">>(response);
    if (page.node === this.id) return page;
    throw new CliError(
      `Cannot list the quarantine of node ${this.name}: another node responds at ${response.endpoint}. Give --url an address of one node, not of a load balancer`,
    );
  }
}

/** The values that a get could return, oldest first. */
export function liveSiblings({ siblings }: Row, nowMs: number): RowSibling[] {
  return siblings
    .filter(({ deleted, expiresAtMs }) => !deleted && (expiresAtMs === 0 || expiresAtMs > nowMs))
    .sort((a, b) => a.stamp - b.stamp);
}
