/** Decides what a machine should have, from the flags and what it has already. Changes nothing. */
import { parseSecrets, resolveServeConfig, type ServeConfig } from "../config/config.ts";
import { SERVE_OPTIONS } from "../config/config-options.ts";
import { bytesToHex } from "../core/base/bytes.ts";
import { CliError, usageError } from "../program/platform/errors.ts";
import type { Certificate, Machine } from "../program/platform/machine.ts";
import type { Platform } from "../program/platform/platform.ts";
import { findOwnAddress, parsePeers } from "./addresses.ts";
import { availableCores, type Cores, planCores, storedForAll } from "./cores.ts";
import { environmentOf, readDropIns, type Setting, valuesOf } from "./drop-ins.ts";
import { hasData } from "./existing-data.ts";
import { type JoinToken, readJoinToken } from "./join-token.ts";
import { readVariables, type Variables, withVariables } from "./options-file.ts";
import {
  CERT_FILE,
  DATA_DIRECTORY,
  HTTPS_DROP_IN,
  KEY_FILE,
  OPTIONS_FILE,
  PRIVATE_DIRECTORY,
  SECRET_FILE,
} from "./paths.ts";

export interface SetupFlags {
  readonly peers: string | undefined;
  readonly "join-token": string | undefined;
  readonly region: string | undefined;
  readonly zone: string | undefined;
  readonly machine: string | undefined;
  readonly cores: string | undefined;
  readonly address: string | undefined;
  readonly "behind-nat": boolean | undefined;
  readonly replace: string | undefined;
  readonly "https-cert": string | undefined;
  readonly "https-key": string | undefined;
}

export interface Plan {
  /** The whole options file. */
  readonly options: string;
  /** The node's variables: those of the unit, its drop-ins and that file. */
  readonly environment: Variables;
  readonly config: ServeConfig;
  readonly cores: Cores;
  readonly dropIns: readonly Setting[];
  readonly secretFile: string;
  /** In hex. */
  readonly secrets: readonly string[];
  readonly isSecretNew: boolean;
  /** Null: none was given, and an installed one stays. */
  readonly certificate: Certificate | null;
}

const HEALTH_PORT = 7072;
const SECRET_BYTES = 32;
const CREDENTIALS = "/run/credentials/gyre.service";
const HTTPS_FILES = { GYRE_HTTPS_CERT: CERT_FILE, GYRE_HTTPS_KEY: KEY_FILE };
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
  const { region, zone, machine: label, "https-cert": certFile, "https-key": keyFile } = flags;
  const hasHttps =
    certFile !== undefined ||
    (await files.sizeBytes(hasSystemd ? HTTPS_DROP_IN : CERT_FILE)) !== undefined;
  const dropIns = hasSystemd ? await readDropIns(files, "gyre", machine.hostName) : [];
  const ofUnit = {
    GYRE_DATA: DATA_DIRECTORY,
    GYRE_CLUSTER_SECRET_FILE: hasSystemd ? `${CREDENTIALS}/cluster-secret` : SECRET_FILE,
    ...(hasHttps && HTTPS_FILES),
  };
  const withOptions = (variables: Variables) =>
    environmentOf(files, dropIns, ofUnit, { path: OPTIONS_FILE, variables });
  const current = await withOptions(present ?? {});
  checkFits(present && current, founders !== undefined);
  const available = availableCores(platform, dropIns);
  // A number, so that the ports that this run names stay right if the machine gets more cores.
  const cores =
    flags.cores === "all" ? String(storedForAll(available, current["GYRE_CORES"])) : flags.cores;
  const wanted: Record<string, string> = {
    // Only a first run applies defaults: later they would move the node, or cut it off from its peers.
    ...(present === undefined && firstOptions(machine, flags, current, token)),
    ...(region !== undefined && { GYRE_REGION: region }),
    ...(zone !== undefined && { GYRE_ZONE: zone }),
    ...(label !== undefined && { GYRE_MACHINE: label }),
    ...(cores !== undefined && { GYRE_CORES: cores }),
    ...(await addressOptions(machine, current, founders, flags)),
  };
  adjustListeners(wanted, current, present ?? {}, hasHttps);
  const environment = await withOptions({ ...present, ...wanted });
  checkTakesEffect({ ...wanted, ...(certFile !== undefined && HTTPS_FILES) }, environment);
  const secretFile = secretFileOf(environment, dropIns);
  const isFirst = flags.peers !== undefined;
  const path = environment["GYRE_CONFIG"];
  const file = path ? { path, text: (await files.readText(path)) ?? "" } : null;
  const given = { region, zone, machine: label, cores, replace: flags.replace };
  const config = resolveServeConfig({ flags: given, environment, file });
  return {
    options: withVariables(before ?? OPTIONS_HEADER, wanted),
    environment,
    config,
    cores: await planCores(files, config, available, current["GYRE_CORES"]),
    dropIns,
    secretFile,
    ...(await chooseSecrets(platform, machine, { config, secretFile }, token, isFirst)),
    certificate:
      certFile === undefined || keyFile === undefined
        ? null
        : await machine.readCertificate({ certFile, keyFile }, config.node.url),
  };
}

/** `present` is the options file, and `current` the unit's whole environment. */
function adjustListeners(
  wanted: Record<string, string>,
  current: Variables,
  present: Variables,
  hasHttps: boolean,
): void {
  // A listener that a drop-in chooses stays.
  for (const name of ["GYRE_PEER_LISTEN", "GYRE_HEALTH_LISTEN"])
    if (current[name] !== present[name]) delete wanted[name];
  const chosen = { ...current, ...wanted };
  // The default listener takes only IPv4.
  if (hasHttps && chosen["GYRE_PEER_LISTEN"]?.startsWith("[") && !chosen["GYRE_HTTPS_LISTEN"])
    wanted["GYRE_HTTPS_LISTEN"] = "[::]:7443";
}

/** Refuses flags that would have no effect with the present options, or a harmful one. */
function checkFits(present: Variables | undefined, hasPeers: boolean): void {
  if (present === undefined) {
    if (hasPeers) return;
    throw usageError(
      "This machine is not set up yet: give --peers on the first machine, and --join-token on the others",
    );
  }
  if (hasPeers && present["GYRE_PEER_TLS"] !== "auto") {
    throw new CliError(
      `Cannot use --peers or --join-token: ${OPTIONS_FILE} lacks GYRE_PEER_TLS=auto, which machines with a ` +
        "join token have. Leave the flag out to keep the options, or switch the cluster first (docs/reference/security.md#tls-between-nodes)",
    );
  }
}

function checkTakesEffect(wanted: Variables, environment: Variables): void {
  for (const [name, value] of Object.entries(wanted)) {
    if (environment[name] === value) continue;
    throw new CliError(
      `Cannot set ${name}=${value}, because ${OPTIONS_FILE} or a drop-in overrides it. ` +
        "Remove that setting (see: systemctl cat gyre), and run this again",
    );
  }
}

/** The file that the node reads, or from which systemd copies the node's credential. */
function secretFileOf(environment: Variables, dropIns: readonly Setting[]): string {
  const path = environment["GYRE_CLUSTER_SECRET_FILE"] ?? SECRET_FILE;
  if (!path.startsWith(`${CREDENTIALS}/`)) return path;
  const prefix = `${path.slice(CREDENTIALS.length + 1)}:`;
  const source = valuesOf(dropIns, "LoadCredential").findLast((each) => each.startsWith(prefix));
  return source?.slice(prefix.length) ?? SECRET_FILE;
}

function firstOptions(
  machine: Machine,
  flags: SetupFlags,
  ofDropIns: Variables,
  token?: JoinToken,
): Variables {
  const region = flags.region ?? token?.region;
  if ((region ?? ofDropIns["GYRE_REGION"]) === undefined)
    throw usageError("Missing --region: where this machine is, such as eu");
  return {
    ...(!ofDropIns["GYRE_REGION"] && region !== undefined && { GYRE_REGION: region }),
    ...(!ofDropIns["GYRE_ZONE"] && { GYRE_ZONE: flags.zone ?? zoneOf(machine) }),
    GYRE_PEER_TLS: "auto",
  };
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
  { address, "behind-nat": isBehindNat = false }: SetupFlags,
): Promise<Variables> {
  const known = present["GYRE_FOUNDERS"]?.split(",") ?? [];
  const founders = given ?? known;
  if (address === undefined && founders.join() === known.join()) return {};
  const { peerUrl, listenHost, port } = await findOwnAddress(
    machine,
    founders,
    address,
    isBehindNat,
  );
  return {
    ...(given !== undefined && { GYRE_FOUNDERS: given.join() }),
    GYRE_ADVERTISE_PEER: peerUrl,
    GYRE_PEER_LISTEN: `${listenHost}:${port}`,
    GYRE_HEALTH_LISTEN: `${listenHost}:${HEALTH_PORT}`,
  };
}

async function chooseSecrets(
  { files, random }: Platform,
  machine: Machine,
  { config, secretFile }: Pick<Plan, "config" | "secretFile">,
  token: JoinToken | undefined,
  mayGenerate: boolean,
): Promise<Pick<Plan, "secrets" | "isSecretNew">> {
  const text = await files.readText(secretFile);
  if (text !== undefined) {
    const secrets = parseSecrets(secretFile, text).map(bytesToHex);
    if (token === undefined || token.secrets.some((secret) => secrets.includes(secret)))
      return { secrets, isSecretNew: false };
    throw new CliError(
      `The join token has another secret than ${secretFile}, which is never overwritten. The token is of another ` +
        "cluster or from before a rotation, or this machine was set up with --peers or a wrong token. " +
        "If its node has never been in a cluster, move that file away and run this again",
    );
  }
  if (secretFile !== SECRET_FILE)
    throw new CliError(
      `There is no ${secretFile}, which your settings name as the cluster secret. Create it, or remove that setting`,
    );
  if (token !== undefined) return { secrets: token.secrets, isSecretNew: true };
  let used: string | undefined;
  for (const path of [PRIVATE_DIRECTORY, config.dataDirectory])
    if (await hasData(files, machine, path)) used = path;
  if (mayGenerate && used === undefined)
    return { secrets: [bytesToHex(random.bytes(SECRET_BYTES))], isSecretNew: true };
  throw new CliError(
    `There is no ${secretFile}, and a new secret would not fit the node that ` +
      `${used ?? OPTIONS_FILE} belongs to. Put its cluster's secret there, or give --join-token`,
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
