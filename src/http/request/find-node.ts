/** Resolves the short names that operators use for nodes instead of 32-digit ids. */
import { editDistance } from "../../core/base/edit-distance.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { badRequest } from "../message/problem.ts";

export interface KnownNode {
  readonly id: NodeId;
  /** "" when unknown. */
  readonly url: string;
  readonly peerUrl: string;
}

/** A shorter id prefix is more likely a typo. */
const ID_DIGITS_MIN = 4;
const SHORT_ID_DIGITS = 8;

/** Matches an id prefix, an address with or without scheme and port, a port, or the first label of a host name. */
export function nodesNamed(text: string, nodes: readonly KnownNode[]): readonly KnownNode[] {
  const given = normalized(text);
  return nodes.filter(
    (node) =>
      (given.length >= ID_DIGITS_MIN && node.id.startsWith(given)) || namesOf(node).includes(given),
  );
}

/** @throws HttpProblem 400 unless exactly one node has this name, naming the candidates. */
export function findNode(text: string, nodes: readonly KnownNode[]): NodeId {
  const given = normalized(text);
  const meant = nodesNamed(text, nodes);
  const [first] = meant;
  if (first !== undefined && meant.length === 1) return first.id;
  if (first !== undefined) {
    throw badRequest(
      `${JSON.stringify(text)} is ambiguous, it matches ${meant.map(described).join(", ")}: give more of the id`,
    );
  }
  const near = nodes.filter((node) =>
    [...namesOf(node), node.id.slice(0, SHORT_ID_DIGITS)].some((name) => isNear(given, name)),
  );
  const [only] = near;
  const hint =
    only === undefined || near.length > 1
      ? `: want an id prefix or address of one of ${nodes.map(described).join(", ")}`
      : `. Did you mean ${described(only)}?`;
  throw badRequest(`There is no node ${JSON.stringify(text)}${hint}`);
}

/** An id prefix that no other node shares. */
export function shortId(id: NodeId, nodes: readonly KnownNode[]): string {
  let digits = SHORT_ID_DIGITS;
  const isShared = (node: KnownNode) => node.id !== id && node.id.startsWith(id.slice(0, digits));
  while (nodes.some(isShared)) digits++;
  return id.slice(0, digits);
}

function described({ id, url }: KnownNode): string {
  return url === "" ? id.slice(0, SHORT_ID_DIGITS) : `${id.slice(0, SHORT_ID_DIGITS)} (${url})`;
}

function normalized(name: string): string {
  return withoutScheme(name.trim().toLowerCase());
}

function withoutScheme(url: string): string {
  return url.replace(/^https?:\/\//, "").replace(/\/+$/, "");
}

/** `10.0.0.4:7070`, `10.0.0.4` and `7070`; of `gyre-3.gyre-nodes:7070` also `gyre-3`. */
function namesOf({ url, peerUrl }: KnownNode): readonly string[] {
  return [url, peerUrl]
    .filter((each) => each !== "")
    .flatMap((each) => {
      const address = withoutScheme(each.toLowerCase());
      const [, host = address, port = ""] = /^(.*):(\d+)$/.exec(address) ?? [];
      const isName = /[a-z]/.test(host) && !host.startsWith("[");
      return [address, host, port, ...(isName ? [host.split(".")[0] ?? host] : [])];
    });
}

function isNear(given: string, name: string): boolean {
  return name.length >= ID_DIGITS_MIN && editDistance(given, name) <= Math.floor(name.length / 4);
}
