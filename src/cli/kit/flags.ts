/** The flags that several commands declare. src/program/remote/ acts on their values. */

import type { ConflictName, ConsistencyName } from "../../client/contract/types.ts";
import { DEFAULT_URL } from "../../program/remote/connection.ts";
import { booleanFlag, valueFlag } from "./arguments.ts";

export const SERVER_ARGS = {
  url: valueFlag("URL,...", `Servers, nearest first (GYRE_URL; default: ${DEFAULT_URL})`),
  "token-file": valueFlag(
    "FILE",
    "File with your access token (GYRE_TOKEN holds the token itself)",
  ),
  "ca-file": valueFlag("FILE", "PEM file of a private CA to trust for https (GYRE_CA_FILE)"),
  "timeout-ms": valueFlag("MS", "Timeout per request (default: 10000, more for large values)"),
} as const;

export const CONNECTION_ARGS = {
  ...SERVER_ARGS,
  namespace: { ...valueFlag("NAME", "Namespace (GYRE_NAMESPACE; default: default)"), alias: "n" },
} as const;

export const CONSISTENCY_ARG = {
  consistency: {
    type: "enum",
    options: ["one", "local-quorum", "quorum", "each-quorum", "all"] as ConsistencyName[],
    description: "How many replicas must take part (default: the namespace's)",
  },
} as const;

export const CONFLICT_ARG = {
  conflict: {
    type: "enum",
    options: ["majority", "latest", "siblings"] as ConflictName[],
    description: "Which of several concurrent values to return (default: the namespace's)",
  },
} as const;

/** For the commands that only read. */
export const PREFIX_ARG = {
  prefix: {
    ...valueFlag("TEXT", "Only keys with this prefix"),
    ifEmpty: "For all keys, leave the flag out",
  },
} as const;

export const JSON_ARG = {
  json: booleanFlag("Write the output as JSON"),
} as const;

export const ADMIN_ARGS = {
  ...SERVER_ARGS,
  data: {
    ...valueFlag(
      "DIR",
      "Without an admin token: authenticate with the secret in this data directory of a local node or of gyre dev (default: gyre-data)",
    ),
    excludes: ["cluster-secret-file"],
  },
  "cluster-secret-file": valueFlag(
    "FILE",
    "Without an admin token: authenticate with this cluster secret (GYRE_CLUSTER_SECRET_FILE)",
  ),
} as const;

/** For the commands that need only the right `metrics`. */
export const OBSERVER_ARGS = {
  ...SERVER_ARGS,
  "cluster-secret-file": valueFlag(
    "FILE",
    "Without an access token: authenticate with this cluster secret",
  ),
} as const;

export const RETRY_ARG = {
  "retry-seconds": valueFlag("N", "How long to retry transient errors (default: 60)"),
} as const;
