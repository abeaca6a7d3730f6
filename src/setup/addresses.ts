/** Parses the peers' addresses, and finds this machine among them. */
import { baseUrl, isWildcard } from "../config/config-values.ts";
import { isLoopback } from "../config/loopback.ts";
import { usageError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";

const PEER_PORT = 7071;

export interface OwnAddress {
  readonly peerUrl: string;
  /** An IP address to listen on, with brackets if it is IPv6. */
  readonly listenHost: string;
  readonly port: number;
}

const bracketed = (host: string): string => (host.includes(":") ? `[${host}]` : host);
const hostOf = (url: string): string => new URL(url).hostname.replace(/^\[|\]$/g, "");

/** `10.0.0.1`, `fd00::1`, `[fd00::1]:7071` or `a.example` as a peer URL. @throws CliError (usage) */
function parseAddress(flag: string, given: string): string {
  const bare = given.trim().replace(/^http:\/\/|\/$/g, "");
  const text = /^[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*$/i.test(bare) ? `[${bare}]` : bare;
  const [, host, port = PEER_PORT] = /^(\[[^\]]+\]|[a-z0-9.-]+)(?::([1-9]\d*))?$/i.exec(text) ?? [];
  const url = host === undefined ? undefined : baseUrl.safeParse(`http://${host}:${port}`).data;
  // A URL parser takes 10.0.1 for 10.0.0.1.
  const isRespelled = url !== undefined && /^[\d.]+$/.test(hostOf(url)) && hostOf(url) !== host;
  if (url !== undefined && !isRespelled && !isWildcard(hostOf(url))) return url;
  throw usageError(
    `Cannot use ${JSON.stringify(given)} in ${flag}, want a machine's IP address or host name, ` +
      "such as 10.0.0.1, fd00::1 or a.example:7071",
  );
}

/** The founders' peer URLs. @throws CliError (usage) */
export async function parsePeers(machine: Machine, list: string): Promise<readonly string[]> {
  const urls = list.split(",").map((given) => parseAddress("--peers", given));
  for (const [index, url] of urls.entries()) {
    const host = hostOf(url);
    const refusal = (why: string) => usageError(`Cannot use ${host} in --peers: ${why}`);
    if (urls.indexOf(url) !== index) throw refusal("it is listed twice");
    if (urls.length > 1 && isLoopback(host)) throw refusal("other machines cannot reach it");
    if ((await machine.resolve(host)).length === 0) throw refusal("the name does not resolve");
  }
  return urls;
}

/** `given` is `--address`. @throws CliError (usage) unless there is exactly one answer. */
export async function findOwnAddress(
  machine: Machine,
  founders: readonly string[],
  given: string | undefined,
  isBehindNat: boolean,
): Promise<OwnAddress> {
  const candidates = given === undefined ? founders : [parseAddress("--address", given)];
  const found = await Promise.all(candidates.map((url) => onThisMachine(machine, url)));
  const [own, second] = found.filter((each) => each !== undefined);
  if (own !== undefined && second !== undefined) {
    throw usageError(
      `Both ${own.peerUrl} and ${second.peerUrl} are this machine: list each machine once`,
    );
  }
  if (own !== undefined) {
    if (!isLoopback(hostOf(own.peerUrl)) || founders.includes(own.peerUrl)) return own;
    throw usageError(`Cannot use --address ${given}: other machines cannot reach it`);
  }
  const [url = ""] = candidates;
  if (given !== undefined) {
    const ips = await machine.resolve(hostOf(url));
    if (ips.length === 0)
      throw usageError(`Cannot use --address ${given}: the name does not resolve`);
    // A founder's address was typed twice, and a name for loopback is this machine's own. Any other may be a typo.
    const leadsHere = isBehindNat || ips.every(isLoopback);
    if (founders.includes(url) || (leadsHere && !isLoopback(hostOf(url)))) {
      const hasIpv4 = ips.some((ip) => !ip.includes(":"));
      return { peerUrl: url, listenHost: hasIpv4 ? "0.0.0.0" : "[::]", port: portOf(url) };
    }
  }
  const usable = machine.addresses.filter((ip) => !isLoopback(ip) && !ip.startsWith("fe80:"));
  const has = `This machine has ${usable.join(", ") || "only loopback addresses"}`;
  const peers = founders.map(hostOf).join(", ");
  throw usageError(
    given === undefined
      ? `${has}, and so is none of the peers ${peers}. Correct the list, or give --address: this machine's own, ` +
          "to add it as a further node, or the peer that it is behind NAT or under a name that resolves to loopback here"
      : `Cannot use --address ${given}. ${has}, and the peers are ${peers}. If that address leads here through NAT, add --behind-nat`,
  );
}

function portOf(url: string): number {
  return Number(new URL(url).port || 80);
}

async function onThisMachine(machine: Machine, peerUrl: string): Promise<OwnAddress | undefined> {
  const host = hostOf(peerUrl);
  // Debian resolves a machine's own name to loopback, where no peer would reach the node.
  const ip = (await machine.resolve(host)).find(
    (each) => machine.addresses.includes(each) && isLoopback(each) === isLoopback(host),
  );
  return ip === undefined
    ? undefined
    : { peerUrl, listenHost: bracketed(ip), port: portOf(peerUrl) };
}
