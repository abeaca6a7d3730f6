/** `gyre token create | list | revoke | reinstate`, on top of `/v1/tokens` and `/v1/grants`. */

import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import { CLUSTER_RIGHTS } from "../../core/access/permit.ts";
import { counted } from "../../core/base/counted.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import { connectAsAdmin } from "../../program/remote/admin-key.ts";
import { getJson, jsonOf } from "../../program/remote/connection.ts";
import { checkNodeVersion } from "../../program/remote/node-version.ts";
import { parseExpires } from "../../program/text/expiry.ts";
import { printJson } from "../../program/text/output.ts";
import { tokenTable } from "../../program/text/token-table.ts";
import { operand, optionalOperand, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { ADMIN_ARGS, JSON_ARG } from "../kit/flags.ts";
import { PARTIAL_PREFIX_ARG, refusePartialPrefix } from "../kit/partial-prefix.ts";

type GrantView = Api<"CreatedToken">["grants"][number];
type NotEnforcing = Pick<Api<"RevokedToken">, "away" | "tooOld" | "openAnyway">;

const KEY_RIGHTS = "read,list,write";

export const tokenCreateCommand = makeCommand({
  name: "token create",
  description: "Create an access token; it is printed only once",
  args: {
    name: optionalOperand("a label that says what it is for"),
    namespace: {
      ...valueFlag("NAME,...", "Namespaces that it grants access to; '*' for all"),
      alias: "n",
    },
    prefix: valueFlag("TEXT", "Only keys with this prefix"),
    ...PARTIAL_PREFIX_ARG,
    allow: valueFlag(
      "RIGHT,...",
      `Any of read, list, write (includes delete), or of the cluster-wide metrics, backup, admin (default: ${KEY_RIGHTS})`,
    ),
    expires: valueFlag(
      "TIME",
      "Expire at this time: 2030-01-31, 2030-01-31T18:00+01:00 or unix seconds",
    ),
    ...ADMIN_ARGS,
    ...JSON_ARG,
  },
  examples: [
    "gyre token create operator --allow admin",
    "gyre token create nightly --allow backup",
    "gyre token create web --namespace shop --allow read,write --prefix cart: > web-token",
  ],
  run: async (args, platform) => {
    const expiry = parseExpires(args.expires);
    const grants = grantsOf(args.allow, args.namespace, args.prefix);
    refusePartialPrefix(args);
    const body = { name: args.name ?? "", grants, expires: expiry?.unixSeconds };
    const client = await connectAsAdmin(platform, args);
    await checkNodeVersion(client);
    const create = args["allow-partial-prefix"] === true ? createWithPartialPrefix : createToken;
    const created = await create(client, body);
    if (args.json === true) await printJson(platform, created);
    else await platform.stdout.write(`${created.token}\n`);
    await platform.stderr.write([expiry?.note ?? "", ...createdNotes(created)].join(""));
    return EXIT.done;
  },
});

/** Leaves unknown rights for the server to refuse. @throws CliError (usage) */
function grantsOf(
  allow = KEY_RIGHTS,
  namespaces: string | undefined,
  prefix: string | undefined,
): readonly GrantView[] {
  const rights = allow.split(",") as GrantView["allow"];
  if (CLUSTER_RIGHTS.some((right) => rights.includes(right))) {
    if (namespaces === undefined && prefix === undefined) return [{ allow: rights }];
    throw usageError(
      `Cannot use --allow ${allow} with --namespace or --prefix: ${CLUSTER_RIGHTS.join(", ")} apply to the whole cluster`,
    );
  }
  if (namespaces === undefined) {
    throw usageError(
      "Missing --namespace: name the token's namespaces, use --namespace '*' for all, or create a cluster-wide token with --allow admin",
    );
  }
  return namespaces
    .split(",")
    .map((namespace) => ({ allow: rights, namespace, ...(prefix !== undefined && { prefix }) }));
}

async function createToken(client: GyreClient, body: object): Promise<Api<"CreatedToken">> {
  const response = await client.send({
    method: "POST",
    target: "/v1/tokens",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
    // A retry could leave a second token whose secret is lost.
    repeatable: false,
    accept: [201],
  });
  return jsonOf<Api<"CreatedToken">>(response);
}

async function createWithPartialPrefix(
  client: GyreClient,
  body: object,
): Promise<Api<"CreatedToken">> {
  try {
    return await createToken(client, { ...body, allowPartialPrefix: true });
  } catch (error) {
    // A node of 0.8.0 refuses the field before it creates anything, and accepts every prefix without it.
    const isUnknownField =
      error instanceof GyreError && error.message.includes('Unknown field "allowPartialPrefix"');
    if (!isUnknownField) throw error;
    return await createToken(client, body);
  }
}

function createdNotes(created: Api<"CreatedToken">): string[] {
  return [
    ...(created.isFirst
      ? ["This is the first token of the cluster: from now on every request needs one\n"]
      : []),
    ...notEnforcingNotes(created),
  ];
}

function notEnforcingNotes({ away, tooOld, openAnyway }: NotEnforcing): string[] {
  // With the id, because nodes may share their address.
  const nameOf = ({ id, url }: NotEnforcing["away"][number]): string =>
    url === "" ? id : `${id.slice(0, 8)} at ${url}`;
  const note = (nodes: NotEnforcing["away"], what: string): string[] =>
    nodes.length === 0 ? [] : [`${nodes.map(nameOf).join(", ")}: ${what}\n`];
  return [
    ...note(away, "unreachable; it gets the change when it is back"),
    ...note(tooOld, "too old to support tokens, accepts every request: upgrade it"),
    ...note(openAnyway, "accepts requests without a token (--insecure-allow-anonymous)"),
  ];
}

export const tokenListCommand = makeCommand({
  name: "token list",
  description: "Show all access tokens, without their secrets",
  args: { ...ADMIN_ARGS, ...JSON_ARG },
  examples: ["gyre token list"],
  run: async (args, platform) => {
    const client = await connectAsAdmin(platform, args);
    await checkNodeVersion(client);
    const view = await getJson<Api<"Tokens">>(client, "/v1/tokens");
    if (args.json === true) await printJson(platform, view);
    else await platform.stdout.write(tokenTable(view.tokens, platform.clock.wallMs()));
    return EXIT.done;
  },
});

export const tokenRevokeCommand = makeCommand({
  name: "token revoke",
  description: "Revoke an access token permanently, on all nodes",
  args: {
    id: operand("its id, as `gyre token list` shows it"),
    ...ADMIN_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre token revoke 5f0c81d2ab34e697"],
  run: async (args, platform) => {
    // Also accept the form used in messages, and a whole token: the finder of a leaked token has nothing else.
    const id = /^(?:gyre_)?([0-9a-f]{16})(?:_.*)?$/.exec(args.id)?.[1];
    if (id === undefined) {
      throw usageError("Cannot use this id: want 16 hex digits, as `gyre token list` shows them");
    }
    const client = await connectAsAdmin(platform, args);
    await checkNodeVersion(client);
    const target = `/v1/tokens/${id}`;
    const response = await client.send({
      method: "DELETE",
      target,
      repeatable: true,
      accept: [200],
    });
    const revoked = jsonOf<Api<"RevokedToken">>(response);
    if (args.json === true) await printJson(platform, revoked);
    await platform.stderr.write(
      [`revoked gyre_${id}_...\n`, ...notEnforcingNotes(revoked)].join(""),
    );
    return EXIT.done;
  },
});

export const tokenReinstateCommand = makeCommand({
  name: "token reinstate",
  description: "Let the grants of a deleted namespace open the present one of its name",
  args: {
    namespace: operand("the name of both namespaces"),
    "deleted-id": valueFlag(
      "ID",
      "The deleted namespace, as `gyre token list` shows it. Needed if grants of several have ended",
    ),
    ...ADMIN_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre token reinstate shop"],
  run: async (args, platform) => {
    const { namespace } = args;
    const client = await connectAsAdmin(platform, args);
    await checkNodeVersion(client);
    const { tokens } = await getJson<Api<"Tokens">>(client, "/v1/tokens");
    const deletedId = chooseDeletion(tokens, namespace, args["deleted-id"]);
    const response = await client.send({
      method: "POST",
      target: "/v1/grants/reinstate",
      body: JSON.stringify({ namespace, deletedId } satisfies Api<"ReinstateRequest">),
      repeatable: true,
      accept: [200],
    });
    const { grants } = jsonOf<Api<"ReinstatedGrants">>(response);
    if (args.json === true) await printJson(platform, { grants });
    await platform.stderr.write(`reinstated ${counted(grants, "grant")} for ${namespace}\n`);
    return EXIT.done;
  },
});

/** Never guesses: the deleted namespaces of one name may have had different tenants. @throws CliError */
function chooseDeletion(
  tokens: Api<"Tokens">["tokens"],
  namespace: string,
  given: string | undefined,
): number {
  const grants = tokens.flatMap(({ revoked, grants }) => (revoked ? [] : (grants ?? [])));
  const named = grants.filter((grant) => grant.namespace === namespace);
  const ids = [...new Set(named.flatMap(({ deletedId }) => deletedId ?? []))];
  if (ids.length === 0) {
    throw new CliError(
      `No grant for ${JSON.stringify(namespace)} can be reinstated: see \`gyre token list\`. Nothing was changed`,
    );
  }
  const [id, ...others] = ids.filter((one) => given === undefined || String(one) === given);
  if (id !== undefined && others.length === 0) return id;
  throw usageError(
    `Want --deleted-id ${ids.join(" or ")}: the id that ${namespace} had, as \`gyre token list\` shows it. Nothing was changed`,
  );
}
