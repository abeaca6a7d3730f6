/** The operations on namespaces, tokens and rebalances in /openapi.json. */
import { json, type Operations, response } from "./operation.ts";

const ENTRIES = { "application/octet-stream": { schema: { type: "string", format: "binary" } } };
const ORDERED = response("Accepted. GET /v1/cluster/change shows progress.", json("Ordered"));
const ORDER_PROBLEMS = [400, 403, 408, 409, 413, 415, 500, 503, 507];

export const REBALANCE_OPERATIONS: Operations = {
  "GET /v1/cluster/change": {
    id: "getChange",
    summary: "Progress of the rebalance, and the nodes it waits for",
    responses: { 200: response("Also when no rebalance is running.", json("Change")) },
    problems: [400, 403, 500, 503],
  },
  "POST /v1/cluster/plan": {
    id: "planChange",
    summary: "Plan a rebalance",
    description:
      "Changes nothing. Name nodes by id prefix or address. An order that names nothing adds the waiting nodes.",
    body: json("Order"),
    responses: { 200: response("What would move. Pass its id to apply.", json("Plan")) },
    problems: ORDER_PROBLEMS,
  },
  "POST /v1/cluster/apply": {
    id: "applyPlan",
    summary: "Apply a plan",
    description: "409 plan_outdated if the cluster has changed since: make a new plan.",
    body: json("PlanId"),
    responses: { 200: ORDERED },
    problems: ORDER_PROBLEMS,
  },
  "POST /v1/cluster/abort": {
    id: "abortChange",
    summary: "Stop the running rebalance",
    description:
      "Leaving nodes stay. Moved data and joined nodes are not rolled back. The next order resumes the rebalance.",
    responses: { 200: ORDERED },
    problems: [400, 403, 409, 500, 503],
  },
  "POST /v1/cluster/force": {
    id: "forceLayout",
    summary: "Continue after losing a majority of the voters for good",
    description:
      "For disaster recovery; send it to one node only. That node continues with the layout and rows it knows. " +
      "Data that only lost nodes held is lost. 409 ring_refused while a majority of the voters responds.",
    body: json("Lost"),
    responses: { 200: ORDERED },
    problems: ORDER_PROBLEMS,
  },
  "POST /v1/cluster/accept-gaps": {
    id: "acceptGaps",
    summary: "Continue without the data that a whole-cluster restore or an outdated database lacks",
    description:
      "Their missing keys then return 404 instead of 503. `restore` and each node's `outdated` in GET /v1/cluster show the gaps. " +
      "503 while a storage member is down or still compares the backups. It can be repeated.",
    responses: { 200: response("No member has gaps any more.", json("AcceptedGaps")) },
    problems: [400, 403, 503],
  },
  "PUT /v1/cluster/copy-rate": {
    id: "setCopyRate",
    summary: "Set how fast nodes copy during a rebalance",
    description: "The rate applies to each node, until that node restarts.",
    body: json("CopyRate"),
    responses: {
      200: response("All nodes have the rate, except those in `missed`.", json("CopyRateSet")),
    },
    problems: ORDER_PROBLEMS,
  },
};

export const NAMESPACE_OPERATIONS: Operations = {
  "GET /v1/namespaces": {
    id: "listNamespaces",
    summary: "All namespaces",
    responses: { 200: response("Sorted by id.", json("Namespaces")) },
    problems: [400, 403, 500, 503],
  },
  "GET /v1/namespaces/{ns}": {
    id: "getNamespace",
    summary: "One namespace",
    parameters: ["ns"],
    responses: {
      200: response("Its policy and settings.", json("Namespace"), ["Gyre-Cluster"]),
    },
    problems: [400, 403, 404, 500, 503],
  },
  "PUT /v1/namespaces/{ns}": {
    id: "putNamespace",
    summary: "Create a namespace, or change its settings",
    description:
      "Settings missing from the body are unchanged. The placement policy, the kind and the window are fixed at creation. With `If-None-Match: *`, an existing namespace is left as it is.",
    parameters: ["ns"],
    body: json("NamespaceSettings"),
    responses: {
      200: response("Changed.", json("Namespace")),
      201: response("Created.", json("Namespace")),
    },
    problems: [400, 403, 408, 409, 412, 413, 415, 500, 503, 507],
  },
  "DELETE /v1/namespaces/{ns}": {
    id: "deleteNamespace",
    summary: "Delete a namespace and all its keys",
    parameters: ["ns"],
    responses: { 204: response("Deleted.", null, ["Gyre-Tokens"]) },
    problems: [400, 403, 404, 409, 500, 503, 507],
  },
  "GET /v1/namespaces/{ns}/owners": {
    id: "getNamespaceOwners",
    summary: "The nearby owners of each partition of a namespace",
    description:
      "For clients that route. Any token for the namespace may ask. Only owners in the region of the responding node are named.",
    parameters: ["ns"],
    responses: { 200: response("As this node sees it now.", json("Owners")) },
    problems: [400, 403, 404, 500, 503],
  },
  "GET /v1/namespaces/{ns}/usage": {
    id: "getNamespaceUsage",
    summary: "Size and request rates of a namespace",
    description:
      "Over the whole cluster. Needs the right `metrics`, or `read` and `list` for all its keys. With those it counts as a list.",
    parameters: ["ns"],
    responses: { 200: response("As the members report it now.", json("NamespaceUsage")) },
    problems: [400, 403, 404, 429, 500, 503],
  },
};

export const CLUSTER_BACKUP_OPERATIONS: Operations = {
  "GET /v1/cluster/backup": {
    id: "readBackupCatalog",
    summary: "The namespaces of a cluster backup, as a majority knows them",
    responses: {
      200: response("With their settings.", json("BackupCatalog"), ["Gyre-Cluster"]),
    },
    problems: [400, 403, 503],
  },
  "GET /v1/cluster/backup/records": {
    id: "readBackupRecords",
    summary: "One page of a cluster backup",
    description:
      "Used by gyre backup --cluster. A line of JSON with entries, cursor, progress, gaps and incomplete, and then the entries.",
    parameters: ["backupCursor"],
    responses: { 200: response("Complete unless it names gaps.", ENTRIES, ["Gyre-Cluster"]) },
    problems: [400, 403, 503],
  },
  "POST /v1/cluster/backup/records": {
    id: "loadBackupRecords",
    summary: "Load entries of a cluster backup",
    description: "Used by gyre restore. Loading an entry again changes nothing.",
    parameters: ["restore"],
    body: ENTRIES,
    responses: { 200: response("A majority of the owners has each.", json("LoadedEntries")) },
    problems: [400, 403, 404, 408, 413, 415, 503, 507],
  },
  "POST /v1/cluster/backup/check": {
    id: "checkBackupRecords",
    summary: "Compare entries of a cluster backup with their owners' rows",
    description:
      "Used by gyre restore. Changes nothing. The body has the lines of up to 2048 entries, without their values, in at most 4 MiB.",
    body: ENTRIES,
    responses: {
      200: response("A majority of the owners holds each of the others.", json("CheckedEntries")),
    },
    problems: [400, 403, 408, 413, 415, 503],
  },
  "GET /v1/cluster/backup/positions": {
    id: "readBackupPositions",
    summary: "How far each member's database has come",
    responses: {
      200: response("For a later increment.", json("BackupPositions"), ["Gyre-Cluster"]),
    },
    problems: [400, 403, 503],
  },
  "POST /v1/cluster/backup/changes": {
    id: "readBackupChanges",
    summary: "One page of the keys that have changed since earlier positions",
    description:
      "Changes nothing. The page is like one of records. An entry with only a tombstone is a deleted key.",
    body: json("BackupChangesRequest"),
    responses: { 200: response("Complete unless it names gaps.", ENTRIES, ["Gyre-Cluster"]) },
    problems: [400, 403, 408, 413, 415, 503],
  },
  "POST /v1/cluster/backup/success": {
    id: "reportBackupSuccess",
    summary: "Report that a complete backup has ended now",
    body: json("BackupSuccessRequest"),
    isBodyOptional: true,
    responses: {
      200: response("Stored, and spread by gossip.", json("BackupSuccess"), ["Gyre-Cluster"]),
    },
    problems: [400, 403, 408, 413, 415, 503, 507],
  },
  "GET /v1/cluster/backup/tokens": {
    id: "readBackupTokens",
    summary: "The hashes, grants and revocations of all access tokens",
    description: "Needs a token with the right `backup`, even on an open node.",
    responses: {
      200: response("In order of creation.", json("BackupTokens"), ["Gyre-Cluster"]),
    },
    problems: [400, 403, 503],
  },
  "POST /v1/cluster/backup/tokens": {
    id: "loadBackupTokens",
    summary: "Load access tokens of a cluster backup",
    description:
      "Needs an admin token, even on an open node. Afterwards every request needs a token.",
    body: json("StoredTokens"),
    responses: { 200: response("Stored by a majority of the voters.", json("LoadedTokens")) },
    problems: [400, 403, 408, 409, 413, 415, 503, 507],
  },
};

export const TOKEN_OPERATIONS: Operations = {
  "GET /v1/tokens": {
    id: "listTokens",
    summary: "All tokens, without their secrets",
    responses: { 200: response("In order of creation.", json("Tokens")) },
    problems: [400, 403, 503],
  },
  "POST /v1/tokens": {
    id: "createToken",
    summary: "Create a token",
    description:
      "Only this response shows the token. Once a cluster has a token, every request needs one.",
    body: json("TokenRequest"),
    responses: {
      201: response("The token, and the nodes that lack it.", json("CreatedToken")),
    },
    problems: [400, 403, 408, 409, 413, 415, 503, 507],
  },
  "DELETE /v1/tokens/{id}": {
    id: "revokeToken",
    summary: "Revoke a token permanently",
    parameters: ["tokenId"],
    responses: { 200: response("Stored by a majority of the voters.", json("RevokedToken")) },
    problems: [400, 403, 404, 503, 507],
  },
};
