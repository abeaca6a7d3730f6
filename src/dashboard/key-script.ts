/** Dashboard script: the open key, its siblings and its owners. */
export const KEY_SCRIPT = `
const PART_BYTES = 1048576;
let shown = null;
// A response that arrives after the next click is dropped: it may belong to another key or namespace.
let keySerial = 0;
let counterNamespaces = [];
const holdsCounters = () => counterNamespaces.includes($("namespace").value);

// The key goes in the query, because browsers normalize ".." in a path and nginx rejects %00 there.
const kvUrl = (key) => at("/v1/kv/") + $("namespace").value + "?" + new URLSearchParams({ key });

// Returns { context, siblings: [{ value, size, contentType, ... }] }, with no siblings if the key is missing. A large
// value is truncated, so value may be shorter than size.
const readKey = async (url) => {
  const headers = { accept: "multipart/mixed", range: "bytes=0-" + (PART_BYTES - 1) };
  const response = await request(url + "&conflict=siblings", { headers, cache: "no-store" });
  const context = response.headers.get("gyre-context");
  if (response.status === 404) return { context, siblings: [] };
  if (!response.ok && response.status !== 300) throw new Error(await problemText(response));
  const body = new Uint8Array(await response.arrayBuffer());
  return { context, siblings: response.status === 300 ? siblingsIn(body) : [siblingOf(response.headers, body)] };
};
// Metadata stays text, like the value: parsing it would round large numbers, and saving would store the result.
const siblingOf = (headers, value) => {
  const metadata = headers.get("gyre-metadata");
  const expires = headers.get("gyre-expires");
  const range = headers.get("content-range");
  return {
    value,
    size: range === null ? value.length : Number(range.split("/")[1]),
    contentType: headers.get("content-type"),
    metadata: metadata === null ? null : decodeURIComponent(metadata),
    expires: expires === null ? null : Number(expires),
    modified: headers.get("last-modified"),
    acks: headers.get("gyre-acks"),
    etag: headers.get("etag"),
    revision: headers.get("gyre-revision"),
    dot: headers.get("gyre-dot"),
  };
};
// Splits a multipart body. Unlike the JSON form, it has each sibling's metadata exactly as it is stored.
const siblingsIn = (body) => {
  const siblings = [];
  let start = 0;
  const nextLine = () => {
    const end = body.indexOf(13, start);
    if (end < 0) throw new Error("The response with the siblings is incomplete. Try again.");
    const line = new TextDecoder().decode(body.subarray(start, end));
    start = end + 2;
    return line;
  };
  while (!nextLine().endsWith("--")) {
    const headers = new Headers();
    for (let line = nextLine(); line !== ""; line = nextLine()) {
      const colon = line.indexOf(":");
      headers.set(line.slice(0, colon), line.slice(colon + 1));
    }
    const end = start + Number(headers.get("content-length"));
    siblings.push(siblingOf(headers, body.subarray(start, end)));
    start = end + 2;
  }
  return siblings;
};

const showKey = async (key) => {
  const serial = ++keySerial;
  for (const row of $("keys").tBodies[0].rows) {
    if (row.dataset.key === key) nameIn(row).setAttribute("aria-current", "true");
    else nameIn(row).removeAttribute("aria-current");
  }
  const title = named(el("h3", "mono"), key);
  title.tabIndex = -1;
  const back = el("button", "back", "Back to the list");
  back.addEventListener("click", backToList);
  const head = el("div", "key-head");
  head.append(title, back);
  let found;
  try {
    found = await readKey(kvUrl(key));
  } catch (error) {
    if (serial !== keySerial) return;
    shown = null;
    $("detail").replaceChildren(head, el("p", "soft", error instanceof TypeError ? "This node is not responding. Try again." : error.message));
    focusDetail(title);
    return;
  }
  if (serial !== keySerial) return;
  shown = { key, ...found };
  const parts = [head];
  if (shown.siblings.length === 0) parts.push(el("p", "soft", "There is no value under this key any more."));
  if (shown.siblings.length === 1) parts.push(...(holdsCounters() ? counterView : siblingView)(shown.siblings[0]));
  if (shown.siblings.length > 1) {
    parts.push(el("p", "", shown.siblings.length + " concurrent writes left siblings. Saving or deleting replaces all of them."));
    for (const sibling of shown.siblings) {
      const box = el("div", "sibling");
      const use = el("button", "", "Keep this one");
      use.addEventListener("click", () => guarded(editKey)(shown, sibling));
      box.append(...siblingView(sibling), use);
      parts.push(box);
    }
  }
  $("detail").replaceChildren(...parts, actions());
  focusDetail(title);
};

// In a narrow window the key is below the list. A screen reader continues at the focus.
const focusDetail = (title) => {
  title.focus({ preventScroll: true });
  $("detail").scrollIntoView({ block: "nearest" });
};
const nameIn = (row) => row.cells[0].firstChild;
const backToList = () => {
  const row = [...$("keys").tBodies[0].rows].find((one) => nameIn(one).hasAttribute("aria-current"));
  (row === undefined ? $("prefix") : nameIn(row)).focus();
};

const actions = () => {
  const row = el("div", "row");
  const edit = el("button", "", shown.siblings.length === 0 ? "Put a value" : "Edit");
  edit.addEventListener("click", () => guarded(editKey)(shown, shown.siblings[0] ?? null));
  edit.hidden = holdsCounters();
  const remove = el("button", "danger", "Delete");
  remove.addEventListener("click", guarded(deleteKey));
  remove.hidden = shown.siblings.length === 0;
  const where = el("button", "", "Where does it live?");
  where.addEventListener("click", guarded(explainKey));
  row.append(edit, remove, where);
  return row;
};

const explainKey = async () => {
  const asOf = shown;
  const response = await request(at("/v1/cluster/explain/") + $("namespace").value + "?" + new URLSearchParams({ key: shown.key }));
  if (!response.ok) {
    showError(await problemText(response));
    return;
  }
  const explanation = await response.json();
  if (asOf !== shown) return;
  const table = el("table");
  const head = el("tr");
  for (const title of ["Owner", "Region", "State", "Holds"]) head.append(el("th", "", title));
  table.append(head);
  for (const owner of explanation.owners) {
    const row = el("tr");
    const name = el("td", "mono");
    name.append(swatch(owner.id), owner.id.slice(0, 8));
    const holds = owner.siblings === null ? owner.error : owner.siblings.map((one) => (one.amount !== undefined ? (one.amount ?? "expired") : one.deleted ? "tombstone" : bytes(one.bytes)) + " @ " + when(one.stamp / 1e6)).join("; ") || "nothing";
    const { atomic } = owner;
    const votes = atomic === undefined ? "" : "; revision " + atomic.revision + ", ballot " + atomic.ballot + ", promise " + atomic.promise + ", receipts " + (atomic.receipts ?? "unknown");
    row.append(name, el("td", "", owner.region), el("td", "", owner.state), el("td", "", holds + votes));
    table.append(row);
  }
  $("detail").querySelector(".where")?.remove();
  const where = el("div", "where");
  where.append(el("p", "soft", "Partition " + explanation.partition + "; fallbacks in order: " + (explanation.fallbacks.map((id) => id.slice(0, 8)).join(", ") || "none")), table);
  $("detail").append(where);
  where.scrollIntoView({ block: "nearest" });
};

// Called when the namespace changes, because the key's buttons would act on the new namespace.
const closeKey = () => {
  keySerial++;
  shown = null;
  $("detail").replaceChildren();
};
`;
