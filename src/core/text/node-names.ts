/** The short names that operators use for nodes instead of 32-digit ids. */
import type { NodeId } from "../base/ids.ts";

export interface AddressedNode {
  readonly id: NodeId;
  /** "" when unknown. */
  readonly url: string;
  readonly peerUrl: string;
}

export interface NamedNode extends AddressedNode {
  readonly machine?: string | undefined;
  /** The client address of a supervisor's member. Its `url` is that of the whole machine. */
  readonly ownUrl?: string | undefined;
}

/** A shorter id prefix is more likely a typo. */
export const ID_DIGITS_MIN = 4;
export const SHORT_ID_DIGITS = 8;

/** Matches an id prefix, an address with or without scheme and port, a port, or the first label of a host name. */
export function nodesNamed(text: string, nodes: readonly NamedNode[]): readonly NamedNode[] {
  const given = plainName(text);
  return nodes.filter(
    (node) =>
      (given.length >= ID_DIGITS_MIN && node.id.startsWith(given)) || namesOf(node).includes(given),
  );
}

/**
 * The nodes of the machine that a text names: by its label, or by an address that all of them have, as the members of a
 * supervisor do. Empty if the text names no machine, or also a node elsewhere.
 */
export function machineNamed<Node extends NamedNode>(
  text: string,
  nodes: readonly Node[],
): readonly Node[] {
  const named = nodesNamed(text, nodes);
  const isLabel = nodes.some(({ machine }) => machine === plainName(text));
  const label = isLabel ? plainName(text) : named[0]?.machine;
  if (label === undefined || named.some(({ machine }) => machine !== label)) return [];
  const members = nodes.filter(({ machine }) => machine === label);
  return isLabel || (named.length > 1 && named.length === members.length) ? members : [];
}

/** In lower case, without scheme and trailing slashes. */
export function plainName(text: string): string {
  return text
    .trim()
    .toLowerCase()
    .replace(/^https?:\/\//, "")
    .replace(/\/+$/, "");
}

/** `10.0.0.4:7070`, `10.0.0.4` and `7070`; of `gyre-3.gyre-nodes:7070` also `gyre-3`. */
export function namesOf({ url, peerUrl, ownUrl = "" }: NamedNode): readonly string[] {
  return [url, peerUrl, ownUrl]
    .filter((each) => each !== "")
    .flatMap((each) => {
      const address = plainName(each);
      const [, host = address, port = ""] = /^(.*):(\d+)$/.exec(address) ?? [];
      const isName = /[a-z]/.test(host) && !host.startsWith("[");
      return [address, host, port, ...(isName ? [host.split(".")[0] ?? host] : [])];
    });
}

export function idPrefix(id: string): string {
  return id.slice(0, SHORT_ID_DIGITS);
}

interface Addresses {
  readonly url: string;
  /** Absent if the caller does not know it. */
  readonly peerUrl?: string | undefined;
}

/** The client address. If it also leads to another of `nodes`, as behind a load balancer, the peer address. */
export function ownAddress({ url, peerUrl }: Addresses, nodes: readonly Addresses[]): string {
  const isShared = nodes.some((other) => other.url === url && other.peerUrl !== peerUrl);
  return (isShared && peerUrl) || url;
}

/** Such as `129b5f54 (http://10.0.0.4:7070)`, with an address that tells it from the others of `nodes`. */
export function describeNode(
  node: Addresses & { readonly id: string },
  nodes: readonly Addresses[],
): string {
  const address = ownAddress(node, nodes);
  return address === "" ? idPrefix(node.id) : `${idPrefix(node.id)} (${address})`;
}
