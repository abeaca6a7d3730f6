/** Decides what a machine should have, from the flags and what it has already. Changes nothing. */
import { parseSecrets, resolveServeConfig, type ServeConfig } from "../../config/config.ts";
import { SERVE_OPTIONS } from "../../config/config-options.ts";
import { bytesToHex } from "../../core/base/bytes.ts";
import { CliError, usageError } from "../kit/errors.ts";
import type { Certificate, Machine } from "../kit/machine.ts";
import type { Platform } from "../kit/platform.ts";
import { findOwnAddress, parsePeers } from "./addresses.ts";
import { type JoinToken, readJoinToken } from "./join-token.ts";
import { readVariables, type Variables, withVariables } from "./options-file.ts";
import {
  CERT_FILE,
  DATA_DIRECTORY,
  HTTPS_DROP_IN,
  KEY_FILE,
  OPTIONS_FILE,
  SECRET_FILE,
} from "./paths.ts";

export interface SetupFlags {
  readonly peers: string | undefined;
  readonly "join-token": string | undefined;
  readonly region: string | undefined;
  readonly zone: string | undefined;
  readonly address: string | undefined;
  readonly "https-cert": string | undefined;
  readonly "https-key": string | undefined;
}

export interface Plan {
  /** The whole options file. */
  readonly options: string;
  /** The node's variables: those of the units and of that file. */
  readonly environment: Variables;
  readonly config: ServeConfig;
  /** In hex. */
  readonly secrets: readonly string[];
  readonly isSecretNew: boolean;
  /** Null: none was given, and an installed one stays. */
  readonly certificate: Certificate | null;
}

const HEALTH_PORT = 7072;
const SECRET_BYTES = 32;
const OPTIONS_HEADER =
  "# The options of `gyre serve`. After a change: systemctl restart gyre. `gyre setup` keeps your lines.\n";

/** @throws CliError or ConfigError if the node could not start with the result. */
export async function makePlan(
  platform: Platform,
  machine: Machine,
  flags: SetupFlags,
  hasSystemd: boolean,
): Promise<Plan> {
  const { files } = platform;
  const source = flags["join-token"];
  const token = source === undefined ? undefined : await readJoinToken(platform, source);
  const before = await files.readText(OPTIONS_FILE);
  const present = before === undefined ? undefined : readVariables(before);
  const founders =
    flags.peers === undefined ? token?.founders : await parsePeers(machine, flags.peers);
  const { region, zone, "https-cert": certFile, "https-key": keyFile } = flags;
  checkFits(present, founders !== undefined, certFile !== undefined);
  const wanted: Record<string, string> = {
    // Only a first run applies defaults: later they would move the node, or cut it off from its peers.
    ...(present === undefined && firstOptions(machine, flags, token)),
    ...(region !== undefined && { GYRE_REGION: region }),
    ...(zone !== undefined && { GYRE_ZONE: zone }),
    ...(await addressOptions(machine, present ?? {}, founders, flags.address)),
  };
  const hasHttps =
    certFile !== undefined ||
    (await files.sizeBytes(hasSystemd ? HTTPS_DROP_IN : CERT_FILE)) !== undefined;
  const chosen = { ...present, ...wanted };
  // The default listener takes only IPv4.
  if (hasHttps && chosen["GYRE_PEER_LISTEN"]?.startsWith("[") && !chosen["GYRE_HTTPS_LISTEN"])
    wanted["GYRE_HTTPS_LISTEN"] = "[::]:7443";
  const environment: Variables = {
    GYRE_DATA: DATA_DIRECTORY,
    GYRE_CLUSTER_SECRET_FILE: SECRET_FILE,
    ...(hasHttps && { GYRE_HTTPS_CERT: CERT_FILE, GYRE_HTTPS_KEY: KEY_FILE }),
    ...present,
    ...wanted,
  };
  const path = environment["GYRE_CONFIG"];
  const file = path ? { path, text: (await files.readText(path)) ?? "" } : null;
  const config = resolveServeConfig({ flags: { region, zone }, environment, file });
  return {
    options: withVariables(before ?? OPTIONS_HEADER, wanted),
    environment,
    config,
    ...(await chooseSecrets(platform, token, flags.peers !== undefined, config.dataDirectory)),
    certificate:
      certFile === undefined || keyFile === undefined
        ? null
        : await machine.readCertificate({ certFile, keyFile }, config.node.url),
  };
}

/** Refuses flags that would have no effect with the present options, or a harmful one. */
function checkFits(present: Variables | undefined, hasPeers: boolean, hasCert: boolean): void {
  if (present === undefined) {
    if (hasPeers) return;
    throw usageError(
      "This machine is not set up yet: give --peers on the first machine, and --join-token on the others",
    );
  }
  if (hasPeers && present["GYRE_PEER_TLS"] !== "auto") {
    throw new CliError(
      `Cannot use --peers or --join-token: ${OPTIONS_FILE} lacks GYRE_PEER_TLS=auto, which machines with a ` +
        "join token have. Leave the flag out to keep the options, or switch the cluster first (docs/operations/encryption.md)",
    );
  }
  const paths = {
    GYRE_CLUSTER_SECRET_FILE: SECRET_FILE,
    ...(hasCert && { GYRE_HTTPS_CERT: CERT_FILE, GYRE_HTTPS_KEY: KEY_FILE }),
  };
  for (const [name, path] of Object.entries(paths)) {
    if ((present[name] ?? path) === path) continue;
    throw new CliError(`Cannot use ${path}, because ${OPTIONS_FILE} sets ${name} to another file`);
  }
}

function firstOptions(machine: Machine, flags: SetupFlags, token?: JoinToken): Variables {
  const region = flags.region ?? token?.region;
  if (region === undefined) throw usageError("Missing --region: where this machine is, such as eu");
  return { GYRE_REGION: region, GYRE_ZONE: flags.zone ?? zoneOf(machine), GYRE_PEER_TLS: "auto" };
}

function zoneOf({ hostName }: Machine): string {
  const zone = hostName.toLowerCase().replace(/\..*/, "").replaceAll("_", "-");
  if (zone !== "localhost" && SERVE_OPTIONS.zone.schema.safeParse(zone).success) return zone;
  throw usageError(
    `Cannot use the host name ${JSON.stringify(hostName)} as this machine's zone: give --zone`,
  );
}

async function addressOptions(
  machine: Machine,
  present: Variables,
  given: readonly string[] | undefined,
  address: string | undefined,
): Promise<Variables> {
  const known = present["GYRE_FOUNDERS"]?.split(",") ?? [];
  const founders = given ?? known;
  if (address === undefined && founders.join() === known.join()) return {};
  const { peerUrl, listenHost, port } = await findOwnAddress(machine, founders, address);
  return {
    ...(given !== undefined && { GYRE_FOUNDERS: given.join() }),
    GYRE_ADVERTISE_PEER: peerUrl,
    GYRE_PEER_LISTEN: `${listenHost}:${port}`,
    GYRE_HEALTH_LISTEN: `${listenHost}:${HEALTH_PORT}`,
  };
}

async function chooseSecrets(
  { files, random }: Platform,
  token: JoinToken | undefined,
  mayGenerate: boolean,
  dataDirectory: string,
): Promise<Pick<Plan, "secrets" | "isSecretNew">> {
  const text = await files.readText(SECRET_FILE);
  if (text !== undefined) {
    const secrets = parseSecrets(SECRET_FILE, text).map(bytesToHex);
    if (token === undefined || token.secrets.some((secret) => secrets.includes(secret)))
      return { secrets, isSecretNew: false };
    throw new CliError(
      `The join token has another secret than ${SECRET_FILE}, which is never overwritten. The token is of another ` +
        "cluster or from before a rotation, or this machine was set up with --peers or a wrong token. " +
        "If its node has never been in a cluster, move that file away and run this again",
    );
  }
  if (token !== undefined) return { secrets: token.secrets, isSecretNew: true };
  const hasData = (await files.list(dataDirectory)).some(({ name }) => name !== "lost+found");
  if (mayGenerate && !hasData)
    return { secrets: [bytesToHex(random.bytes(SECRET_BYTES))], isSecretNew: true };
  throw new CliError(
    `There is no ${SECRET_FILE}, and a new secret would not fit the node that ` +
      `${hasData ? dataDirectory : OPTIONS_FILE} belongs to. Put its cluster's secret there, or give --join-token`,
  );
}

/** @throws CliError if a machine with a join token could not reach this node's cluster. */
export function joinTokenOf({ config, environment, secrets }: Plan): JoinToken {
  const { region, founders } = config.node;
  if (founders !== undefined && environment["GYRE_PEER_TLS"] === "auto")
    return { secrets, region, founders };
  throw new CliError(
    `Cannot make a join token: ${OPTIONS_FILE} needs GYRE_FOUNDERS and GYRE_PEER_TLS=auto for that`,
  );
}
