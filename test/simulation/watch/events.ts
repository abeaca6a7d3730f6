/** What a reader asks for, and the events that it parses from its stream (docs/reference/api.md, "Watch"). */
import { base64Decode, utf8Decode } from "../../../src/core/base/bytes.ts";

export interface WatchPlan {
  readonly space: string;
  readonly subject: { readonly key: string } | { readonly prefix: string };
  readonly state: boolean;
  /** By default, readers with even numbers opt in. */
  readonly omitDeleted?: boolean;
  readonly values: boolean;
  readonly expiries: boolean;
}

/** The data of a put or a delete. Only a put has an ETag. */
export interface KeyData {
  readonly key: string;
  readonly etag?: string;
  readonly revision?: number;
  readonly size?: number;
  readonly siblings?: number;
  readonly expiration?: number;
  readonly metadata?: unknown;
  readonly expired?: boolean;
  readonly value?: string;
}

export type StreamEvent =
  | { readonly name: "put" | "delete"; readonly data: KeyData }
  | { readonly name: "sync"; readonly id: string; readonly data: { readonly atMs: number } }
  | { readonly name: "reset"; readonly data: object }
  | { readonly name: "end"; readonly data: { readonly status: number; readonly code: string } };

export function queryOf({ subject, state, values, expiries }: WatchPlan): string {
  const options = Object.entries({ ...subject, state, values, expiries, beat: 1 });
  return options.map(([name, value]) => `${name}=${value}`).join("&");
}

/** REQUIRES: whole events, as every chunk of a stream has. */
export function eventsOf(chunk: Uint8Array): StreamEvent[] {
  const found = utf8Decode(chunk).matchAll(/^event: (\w+)\n(?:id: ?(.*)\n)?data: (.*)\n\n/gm);
  return [...found].map(
    ([, name, id, data = ""]) => ({ name, id, data: JSON.parse(data) }) as StreamEvent,
  );
}

export function textOf({ value }: KeyData): string | null {
  return value === undefined ? null : utf8Decode(base64Decode(value));
}

/** For traces and reports. */
export function describeKey(data: KeyData | null): string {
  if (data === null) return "nothing";
  const { etag, revision, metadata, siblings } = data;
  if (etag === undefined) return `a delete${revision === undefined ? "" : ` at ${revision}`}`;
  return metadata === undefined ? etag : `op ${metadata} of ${siblings} siblings`;
}
