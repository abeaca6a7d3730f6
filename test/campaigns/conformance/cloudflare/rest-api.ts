/** Cloudflare's REST API on the cluster, for setting up and inspecting without the client under test. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { cluster } from "../harness.ts";

/** Gyre has no accounts, but clients demand one. */
export const ACCOUNT = "0123456789abcdef0123456789abcdef";
export const { url, token } = cluster();
export const api = `${url}/client/v4`;
/** Well-formed, with another secret. */
export const wrongToken = token.slice(0, -4) + (token.endsWith("aaaa") ? "bbbb" : "aaaa");

export interface Namespace {
  readonly id: string;
  readonly title: string;
}

export interface ListedKey {
  readonly name: string;
  readonly expiration?: number;
  readonly metadata?: unknown;
}

/** `path` is below `.../storage/kv/namespaces`. */
export function rest(method: string, path: string, json?: unknown): Promise<Response> {
  return fetch(`${api}/accounts/${ACCOUNT}/storage/kv/namespaces${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
    body: json === undefined ? null : JSON.stringify(json),
  });
}

/** The `result` of a request that must succeed. */
export async function resultOf<Result = Namespace>(
  method: string,
  path: string,
  json?: unknown,
): Promise<Result> {
  const response = await rest(method, path, json);
  const text = await response.text();
  assert.equal(response.status, 200, `${method} ${path}: ${response.status} ${text}`);
  return JSON.parse(text).result;
}

export function listKeys(id: string, prefix: string): Promise<ListedKey[]> {
  return resultOf("GET", `/${id}/keys?prefix=${encodeURIComponent(prefix)}`);
}

export const uniqueTitle = (word: string): string => `${word}-${randomBytes(4).toString("hex")}`;

/** Returns its id. */
export async function newNamespace(word: string): Promise<string> {
  return (await resultOf("POST", "", { title: uniqueTitle(word) })).id;
}
