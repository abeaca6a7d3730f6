/** The REST API's operations on namespaces. All throw an HttpProblem or a Refusal. */
import { KEY_RIGHTS } from "../../core/access/permit.ts";
import { bytesToHex, utf8Encode } from "../../core/base/bytes.ts";
import {
  BODY_BYTES_UNTIMED,
  CLOUDFLARE_TITLE_CHARACTERS_MAX,
  LIST_LIMIT_MAX,
} from "../../core/base/limits.ts";
import { demandNamespace } from "../../service/permissions.ts";
import { namespaceNotFound, notFormed } from "../../service/refusal.ts";
import { readBody } from "../body/body.ts";
import type { HttpDeps } from "../message/deps.ts";
import { badRequest, type HttpProblem } from "../message/problem.ts";
import type { Query } from "../request/target.ts";
import { deleteNamespace } from "../routes/namespace-changes.ts";
import { maySeeSettings } from "../routes/namespace-routes.ts";
import type { AdminCall } from "./call.ts";
import { CodedProblem } from "./errors.ts";
import { countOf, fieldsOf, shown } from "./rules.ts";
import {
  createPlainNamespace,
  forgetTitle,
  isTitle,
  readTitles,
  storeTitle,
  TITLES_NAMESPACE,
  type Titled,
} from "./titles.ts";

const PER_PAGE_DEFAULT = 20;
const ID_BYTES = 16;

export async function listNamespaces(call: AdminCall) {
  const { deps, permit, query } = call;
  const page = countOf(query, "page", 1, Number.MAX_SAFE_INTEGER) ?? 1;
  const size = countOf(query, "per_page", 1, LIST_LIMIT_MAX) ?? PER_PAGE_DEFAULT;
  const order = choiceOf(query, "order", "id", "title");
  const sign = choiceOf(query, "direction", "asc", "desc") === "asc" ? 1 : -1;
  const visible = (await currentIds(deps)).filter((id) => maySeeSettings(permit, id));
  const all = await readTitles(call, visible);
  all.sort((a, b) => sign * (Number(a[order] > b[order]) - Number(a[order] < b[order])));
  const result = all.slice((page - 1) * size, page * size).map(described);
  const totals = { total_count: all.length, total_pages: Math.ceil(all.length / size) };
  return { result, info: { page, per_page: size, count: result.length, ...totals } };
}

export async function getNamespace(call: AdminCall): Promise<object> {
  const { deps, permit, namespace } = call;
  if (!maySeeSettings(permit, namespace)) demandNamespace(permit, namespace, KEY_RIGHTS);
  await deps.refreshLayout();
  await call.steps.findNamespace(namespace);
  const [titled] = await readTitles(call, [namespace]);
  return described(titled as Titled);
}

/** The title is stored first, so that a failure in between leaves no namespace without its title. */
export async function addNamespace(call: AdminCall): Promise<object> {
  const { deps } = call;
  const title = await titleAsked(call);
  const ids = await currentIds(deps);
  await demandFree(call, title, ids);
  const titled = { id: idFor(deps, title, new Set(ids)), title };
  call.steps.note.target = titled.id;
  await storeTitle(call, titled);
  if (await createPlainNamespace(call, titled.id)) return described(titled);
  throw titleTaken(titled);
}

export async function renameNamespace(call: AdminCall): Promise<object> {
  const { deps, namespace: id } = call;
  const title = await titleAsked(call);
  const ids = await currentIds(deps);
  if (!ids.includes(id)) throw namespaceNotFound(id);
  const others = ids.filter((other) => other !== id);
  await demandFree(call, title, others);
  await storeTitle(call, { id, title });
  return described({ id, title });
}

export async function removeNamespace(call: AdminCall): Promise<null> {
  const { deps, namespace } = call;
  await deleteNamespace(deps, namespace);
  await forgetTitle(call, namespace);
  return null;
}

function described(titled: Titled): object {
  return { ...titled, supports_url_encoding: true };
}

/** Asks peers first, because another node may have just created or deleted a namespace. */
async function currentIds(deps: HttpDeps): Promise<readonly string[]> {
  await deps.refreshLayout();
  const layout = deps.membership.layout();
  if (layout === undefined) throw notFormed();
  return layout.document.namespaces.map(({ name }) => name).filter((id) => id !== TITLES_NAMESPACE);
}

/**
 * 32 hex digits, as Cloudflare's ids. Concurrent requests for one title choose the same id, so the voters let only one
 * of them create it. The first choice is taken if its namespace was renamed.
 */
function idFor({ env }: HttpDeps, title: string, taken: ReadonlySet<string>): string {
  for (let attempt = 0; ; attempt++) {
    const digest = env.crypto.sha256(utf8Encode(`${attempt} ${title}`));
    const id = bytesToHex(digest.subarray(0, ID_BYTES));
    if (!taken.has(id)) return id;
  }
}

async function titleAsked({ req, steps }: AdminCall): Promise<string> {
  const title = fieldsOf(await readBody(req, BODY_BYTES_UNTIMED), ["title"])["title"] ?? "";
  if (typeof title === "string" && isTitle(title)) {
    steps.note.changes = { title };
    return title;
  }
  throw new CodedProblem(
    title === "" ? "titleRequired" : "validation",
    `Cannot read "title": want text of 1 to ${CLOUDFLARE_TITLE_CHARACTERS_MAX} characters`,
  );
}

async function demandFree(call: AdminCall, title: string, ids: readonly string[]): Promise<void> {
  const holder = (await readTitles(call, ids)).find((other) => other.title === title);
  if (holder !== undefined) throw titleTaken(holder);
}

function titleTaken({ id }: Titled): HttpProblem {
  return new CodedProblem("titleTaken", `A namespace with this title already exists: ${id}`);
}

function choiceOf<T extends string>(query: Query, name: string, usual: T, other: T): T {
  const given = query.get(name) ?? usual;
  if (given === usual || given === other) return given as T;
  throw badRequest(`Invalid ${name} of ${shown(given)}. Want ${usual} or ${other}.`);
}
