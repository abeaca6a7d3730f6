/** Detects unknown option names and environment variables, and suggests the intended ones. */

import { editDistance } from "../core/text/edit-distance.ts";
import { ConfigError } from "./config-error.ts";
import { environmentName, SERVE_OPTION_KEYS, type ServeOptionKey } from "./config-options.ts";

/** Variables of the other commands, and of `--config`. */
const OTHER_VARIABLES = [
  "GYRE_CA_FILE",
  "GYRE_CONFIG",
  "GYRE_NAMESPACE",
  "GYRE_SOURCE_SECRET",
  "GYRE_TOKEN",
  "GYRE_URL",
] as const;

export interface UnknownVariable {
  readonly name: string;
  readonly meant: string | undefined;
}

/** Unknown GYRE_ variables. Most are typos, which would silently leave the default in effect. */
export function findUnknownVariables(
  environment: Readonly<Record<string, string | undefined>>,
): UnknownVariable[] {
  const known = [...SERVE_OPTION_KEYS.map(environmentName), ...OTHER_VARIABLES];
  return Object.entries(environment)
    .filter(([name, value]) => /^gyre_/i.test(name) && value !== undefined && value !== "")
    .filter(([name, value]) => !known.includes(name) && !isOfKubernetes(name, value ?? ""))
    .map(([name]) => ({ name, meant: closestName(name, known) }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * Refuses an unknown variable that resembles an option which is not set. With GYRE_DATA_DIR, the node would keep its
 * data in the default directory, perhaps in a container's own file system. `listen` is exempt: applications name their
 * node in GYRE_HOST and GYRE_PORT, and a wrong listener loses nothing.
 * @throws ConfigError
 */
export function refuseMisspelledVariables(
  environment: Readonly<Record<string, string | undefined>>,
  isUnset: (key: ServeOptionKey) => boolean,
): void {
  for (const { name, meant } of findUnknownVariables(environment)) {
    const key = SERVE_OPTION_KEYS.find((each) => environmentName(each) === meant);
    if (key === undefined || key === "listen" || !isUnset(key)) continue;
    throw new ConfigError(
      `Unknown variable ${name}. Did you mean ${meant}? Rename it, or unset it if it is not for this node`,
    );
  }
}

/**
 * Kubernetes injects variables for each Service in the namespace. A Service named `gyre` or `gyre-peers` produces
 * GYRE_SERVICE_HOST, GYRE_PORT=tcp://10.0.0.1:7070, GYRE_PEERS_PORT_7071_TCP_ADDR and so on.
 */
export function isOfKubernetes(name: string, value: string): boolean {
  if (/^GYRE_(\w+_)?(SERVICE_HOST|SERVICE_PORT(_\w+)?)$/.test(name)) return true;
  if (/^GYRE_(\w+_)?PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$/.test(name)) return true;
  return /^GYRE_(\w+_)?PORT$/.test(name) && /^(tcp|udp|sctp):\/\//.test(value);
}

/** Names that other programs use for our options. */
const SYNONYMS: Readonly<Record<string, string>> = {
  address: "listen",
  bind: "listen",
  directory: "data",
  host: "listen",
  peers: "join",
  port: "listen",
  seeds: "join",
};

/** The known name that differs from `given` by a typo, by word order, or by extra or missing words. */
export function closestName(given: string, known: readonly string[]): string | undefined {
  const words = wordsOf(given);
  const other = SYNONYMS[words.join()];
  const same = known.find((name) => wordsOf(name).join() === other);
  if (same !== undefined) return same;
  const letters = words.join("");
  const allowed = 1 + Math.floor(letters.length / 6);
  const near = known
    .map((name) => ({ name, slips: editDistance(letters, wordsOf(name).join("")) }))
    .filter((each) => each.slips <= allowed)
    .toSorted((a, b) => a.slips - b.slips)[0];
  return near?.name ?? known.find((name) => isPartOf(words, wordsOf(name)));
}

/** `GYRE_PEER_LISTEN`, `peerListen` and `--listen-peer` have the same words. */
function wordsOf(name: string): string[] {
  return name
    .replaceAll(/([a-z])([A-Z])/g, "$1-$2")
    .toLowerCase()
    .split(/[^a-z0-9]+/)
    .filter((word) => word !== "" && word !== "gyre")
    .toSorted();
}

function isPartOf(one: readonly string[], other: readonly string[]): boolean {
  const [few, many] = one.length < other.length ? [one, other] : [other, one];
  return few.length > 0 && few.every((word) => many.includes(word));
}
