/** The dashboard's script: the key that is open, its siblings and its owners. */
export const KEY_SCRIPT = `
const PART_BYTES = 1048576;
let shown = null;
// An answer that comes after the next click is thrown away: it may be of another key or namespace.
let keyTurn = 0;

// In the namespace that is chosen now.
const kvUrl = (key) => at("/v1/kv/") + $("namespace").value + "?" + new URLSearchParams({ key });
const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

// What a key holds now, siblings and all: { context, siblings: [{ value, size, contentType, ... }] }; no siblings when it is gone.
// Of a long value only the beginning: then value is shorter than size.
const readKey = async (url) => {
  const headers = { accept: "application/json", range: "bytes=0-" + (PART_BYTES - 1) };
  const answer = await ask(url + "&conflict=siblings", { headers, cache: "no-store" });
  const context = answer.headers.get("gyre-context");
  if (answer.status === 404) return { context, siblings: [] };
  if (answer.status === 300) {
    const several = await answer.json();
    const values = several.siblings.map((one) => fromBase64(one.value));
    return { context, siblings: several.siblings.map((one, i) => ({ ...one, value: values[i], size: values[i].length })) };
  }
  if (!answer.ok) throw new Error(await problemText(answer));
  const metadata = answer.headers.get("gyre-metadata");
  const expires = answer.headers.get("gyre-expires");
  const range = answer.headers.get("content-range");
  const value = new Uint8Array(await answer.arrayBuffer());
  return {
    context,
    siblings: [{
      value,
      size: range === null ? value.length : Number(range.split("/")[1]),
      contentType: answer.headers.get("content-type"),
      metadata: metadata === null ? null : JSON.parse(decodeURIComponent(metadata)),
      expires: expires === null ? null : Number(expires),
      modified: answer.headers.get("last-modified"),
      acks: answer.headers.get("gyre-acks"),
      etag: answer.headers.get("etag"),
    }],
  };
};

const showKey = async (key) => {
  const turn = ++keyTurn;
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
    if (turn !== keyTurn) return;
    shown = null;
    $("detail").replaceChildren(head, el("p", "soft", error instanceof TypeError ? "This node does not answer. Try again." : error.message));
    look(title);
    return;
  }
  if (turn !== keyTurn) return;
  shown = { key, ...found };
  const parts = [head];
  if (shown.siblings.length === 0) parts.push(el("p", "soft", "There is no value under this key any more."));
  if (shown.siblings.length === 1) parts.push(...siblingView(shown.siblings[0]));
  if (shown.siblings.length > 1) {
    parts.push(el("p", "", shown.siblings.length + " writers did not know of each other. Saving or deleting replaces all of these."));
    for (const sibling of shown.siblings) {
      const box = el("div", "sibling");
      const use = el("button", "", "Keep this one");
      use.addEventListener("click", () => guarded(editKey)(shown, sibling));
      box.append(...siblingView(sibling), use);
      parts.push(box);
    }
  }
  $("detail").replaceChildren(...parts, actions());
  look(title);
};

// In a narrow window the key stands below the list; a screen reader goes on where the focus is.
const look = (title) => {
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
  const answer = await ask(at("/v1/cluster/explain/") + $("namespace").value + "?" + new URLSearchParams({ key: shown.key }));
  if (!answer.ok) {
    complain(await problemText(answer));
    return;
  }
  const told = await answer.json();
  if (asOf !== shown) return;
  const table = el("table");
  const head = el("tr");
  for (const title of ["Owner", "Region", "State", "Holds"]) head.append(el("th", "", title));
  table.append(head);
  for (const owner of told.owners) {
    const row = el("tr");
    const name = el("td", "mono");
    name.append(swatch(owner.id), owner.id.slice(0, 8));
    const holds = owner.siblings === null ? owner.error : owner.siblings.map((one) => (one.deleted ? "tombstone" : bytes(one.bytes)) + " @ " + when(one.stamp / 1e6)).join("; ") || "nothing";
    row.append(name, el("td", "", owner.region), el("td", "", owner.state), el("td", "", holds));
    table.append(row);
  }
  $("detail").querySelector(".where")?.remove();
  const where = el("div", "where");
  where.append(el("p", "soft", "Partition " + told.partition + "; stand-ins in turn: " + (told.fallbacks.map((id) => id.slice(0, 8)).join(", ") || "none")), table);
  $("detail").append(where);
  where.scrollIntoView({ block: "nearest" });
};

// The buttons beside a shown key act in the chosen namespace, where another value may stand under that key.
const closeKey = () => {
  keyTurn++;
  shown = null;
  $("detail").replaceChildren();
};
`;
