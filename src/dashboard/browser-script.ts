/** The lower half of the dashboard's script: the data browser. Uses the helpers of cluster-script.ts. */
export const BROWSER_SCRIPT = `
const PREVIEW_BYTES = 65536;
const PART_BYTES = 1048576;
let cursor = null;
let shown = null;
// An answer that comes after the next question is thrown away: it may be of another key or namespace.
let listTurn = 0;
let keyTurn = 0;
let namespacesTurn = 0;

// In the namespace that is chosen now.
const kvUrl = (key) => at("/v1/kv/") + $("namespace").value + "?" + new URLSearchParams({ key });
const problemText = async (answer) => {
  try {
    const problem = await answer.json();
    return problem.detail + " (" + problem.code + ", " + problem.requestId + ")";
  } catch {
    return "The node answered " + answer.status;
  }
};
const when = (unixSeconds) => new Date(unixSeconds * 1000).toLocaleString();
const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

// Text where it is text, else the bytes in hex; null when it cannot be edited as text.
const asText = (value) => {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(value);
    return text.includes(String.fromCharCode(0)) ? null : text;
  } catch {
    return null;
  }
};
const preview = ({ value, size }) => {
  const head = value.subarray(0, PREVIEW_BYTES);
  const text = asText(size <= PREVIEW_BYTES ? value : trimmed(head));
  const body = text ?? [...head.subarray(0, 4096)].map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
  const box = el("pre", "", body);
  box.tabIndex = 0;
  const seen = text === null ? Math.min(size, 4096) : head.length;
  return seen < size ? [box, el("p", "soft", "The first " + bytes(seen) + " of " + bytes(size) + ".")] : [box];
};
// A cut through a character would make text look like bytes.
const trimmed = (value) => {
  let end = value.length;
  while (end > 0 && (value[end - 1] & 0xc0) === 0x80) end--;
  return value.subarray(0, Math.max(0, end - 1));
};

const listKeys = async (next) => {
  const query = new URLSearchParams({ limit: "100" });
  if ($("prefix").value !== "") query.set("prefix", $("prefix").value);
  if (next !== null) query.set("cursor", next);
  const turn = ++listTurn;
  if (next === null) $("more").hidden = true;
  const answer = await ask(at("/v1/keys/") + $("namespace").value + "?" + query);
  const page = answer.ok ? await answer.json() : null;
  const problem = answer.ok ? "" : await problemText(answer);
  if (turn !== listTurn) return;
  if (page === null) {
    // Too many nodes are away, or this one has just started: it passes, and someone looks at this page just then.
    const passes = answer.status === 503;
    $("keys-note").textContent = problem + (passes ? ". Trying again." : "");
    if (passes) setTimeout(() => { if (turn === listTurn) guarded(listKeys)(next); }, POLL_MS);
    return;
  }
  const rows = page.keys.map((key) => {
    const row = el("tr");
    const name = named(el("button", "name"), key.name);
    name.type = "button";
    name.title = key.name;
    if (shown !== null && shown.key === key.name) name.setAttribute("aria-current", "true");
    name.addEventListener("click", () => guarded(showKey)(key.name));
    const cell = el("td");
    cell.append(name);
    row.dataset.key = key.name;
    row.append(cell, el("td", "number", number(key.size)), el("td", "number soft", key.expiration === undefined ? "" : when(key.expiration)));
    return row;
  });
  const body = $("keys").tBodies[0];
  if (next === null) body.replaceChildren(...rows); else body.append(...rows);
  cursor = page.complete ? null : page.cursor;
  $("more").hidden = cursor === null;
  $("keys-note").textContent = body.rows.length === 0 ? "No keys here." : number(body.rows.length) + (body.rows.length === 1 ? " key" : " keys") + (cursor === null ? "" : " so far");
};

// What a key holds now, siblings and all: { context, siblings: [{ value, size, contentType, ... }] }, or null when it is gone.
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

// "primary=2 fallback=1 of=3", as the header has it.
const acksText = (acks) => {
  const [, primary, fallback, of] = /^primary=(\\d+) fallback=(\\d+) of=(\\d+)$/.exec(acks) ?? [];
  if (of === undefined) return acks;
  return primary + " of " + of + " owners" + (fallback === "0" ? "" : " and " + fallback + " in their place");
};
const siblingView = (sibling) => {
  const rows = [["content type", sibling.contentType], ["size", bytes(sibling.size)]];
  if (sibling.modified) rows.push(["modified", when(Date.parse(sibling.modified) / 1000)]);
  if (sibling.stamp) rows.push(["modified", when(sibling.stamp / 1e6)]);
  if (sibling.expires !== null) rows.push(["expires", when(sibling.expires)]);
  if (sibling.metadata !== null) rows.push(["metadata", JSON.stringify(sibling.metadata)]);
  if (sibling.etag) rows.push(["etag", sibling.etag]);
  if (sibling.dot) rows.push(["dot", sibling.dot]);
  if (sibling.acks) rows.push(["answered by", acksText(sibling.acks)]);
  return [facts("facts", rows), ...preview(sibling)];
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

// One question at a time: a dialog tells that it was closed a moment after it was.
let asking = false;
const asked = (dialog) => new Promise((resolve) => {
  if (asking) { resolve(""); return; }
  asking = true;
  dialog.returnValue = "";
  dialog.addEventListener("close", () => { asking = false; resolve(dialog.returnValue); }, { once: true });
  dialog.showModal();
});

// Target is what readKey found, with its key; null for a key that is still to be named.
const editKey = async (target, sibling) => {
  $("edit-title").textContent = target === null ? "New key" : "Edit";
  $("edit-key").value = target === null ? "" : target.key;
  $("edit-key").readOnly = target !== null;
  $("edit-type").value = sibling === null ? "text/plain" : sibling.contentType;
  const isWhole = sibling === null || sibling.value.length === sibling.size;
  const text = sibling === null ? "" : isWhole ? asText(sibling.value) : null;
  $("edit-value").value = text ?? "";
  // A text field turns line ends into one kind: what was not changed is sent back as the bytes it was.
  const before = $("edit-value").value;
  const expires = sibling === null ? null : sibling.expires;
  // At least 1, since 0 is never, and this clock may be ahead of the node's.
  const ttlBefore = expires === null ? "0" : String(Math.max(1, Math.round(expires - Date.now() / 1000)));
  $("edit-ttl").value = ttlBefore;
  const notes = [];
  if (text === null) notes.push("The value is " + (isWhole ? "not text" : "too long to edit here") + ": saving without typing keeps its bytes.");
  if (expires !== null) notes.push("It expires " + when(expires) + ", also after saving, unless you change the seconds.");
  $("edit-note").textContent = notes.join(" ");
  if ((await asked($("edit"))) !== "save") return;
  // All of it before the node is asked: meanwhile the dialog may be opened again, or another namespace chosen.
  const key = $("edit-key").value;
  const url = kvUrl(key);
  const turn = keyTurn;
  const typed = $("edit-value").value;
  const headers = { "content-type": $("edit-type").value || "application/octet-stream" };
  const ttl = $("edit-ttl").value.trim() || "0";
  const lifetime = expires !== null && ttl === ttlBefore ? { expires } : { ttl };
  const present = target ?? (await readKey(url));
  if (target === null && present.siblings.length > 0) {
    if (turn === keyTurn) await showKey(key);
    complain("There is a value under this key already: look at it, then edit it.");
    return;
  }
  if (present.context !== null) headers["gyre-context"] = present.context;
  if (sibling !== null && sibling.metadata !== null) headers["gyre-metadata"] = encodeURIComponent(JSON.stringify(sibling.metadata));
  const unchanged = sibling !== null && typed === before;
  const body = !unchanged ? typed : isWhole ? sibling.value : await wholeValue(url, sibling.etag);
  const answer = await ask(url + "&" + new URLSearchParams(lifetime), { method: "PUT", headers, body });
  complain(answer.ok ? "" : await problemText(answer));
  if (answer.ok) await showAgain(key, turn);
};
// Browsers keep a long one on their disk.
const wholeValue = async (url, etag) => {
  const answer = await ask(url + "&conflict=siblings", { headers: { "if-match": etag }, cache: "no-store" });
  if (!answer.ok) throw new Error(await problemText(answer));
  return await answer.blob();
};

// After a write. A key that was clicked since that turn stays.
const showAgain = async (key, turn) => {
  await listKeys(null);
  if (turn === keyTurn) await showKey(key);
};

const deleteKey = async () => {
  const { key, context } = shown;
  const url = kvUrl(key);
  const turn = keyTurn;
  $("confirm-text").replaceChildren("Delete \\u201c", named(el("bdi"), key), "\\u201d from every region?");
  if ((await asked($("confirm"))) !== "yes") return;
  const headers = context === null ? {} : { "gyre-context": context };
  const answer = await ask(url, { method: "DELETE", headers });
  complain(answer.ok ? "" : await problemText(answer));
  await showAgain(key, turn);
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
const loadNamespaces = async () => {
  const turn = ++namespacesTurn;
  const answer = await ask(at("/v1/namespaces"));
  const names = answer.ok ? (await answer.json()).namespaces.map((one) => one.name) : ["default"];
  if (turn !== namespacesTurn) return;
  const chosen = $("namespace").value;
  $("namespace").replaceChildren(...names.map((name) => new Option(name, name, false, name === chosen)));
  if (!names.includes(chosen)) closeKey();
  await listKeys(null);
};
const guarded = (act) => async (...inputs) => {
  try {
    await act(...inputs);
  } catch (error) {
    complain(error instanceof TypeError ? "This node does not answer. Try again." : error.message);
  }
};

$("find").addEventListener("submit", (event) => { event.preventDefault(); guarded(listKeys)(null); });
$("namespace").addEventListener("change", () => {
  closeKey();
  guarded(listKeys)(null);
});
$("more").addEventListener("click", () => guarded(listKeys)(cursor));
$("new").addEventListener("click", () => guarded(editKey)(null, null));
document.addEventListener("keydown", (event) => {
  const typing = /^(INPUT|TEXTAREA|SELECT)$/.test(event.target.tagName) || event.target.closest("dialog") !== null;
  if (event.key === "/" && !typing) { event.preventDefault(); $("prefix").focus(); }
  if (event.key === "Escape" && $("detail").contains(event.target)) backToList();
});
const useToken = (text) => {
  setToken(text);
  complain("");
  poll();
  guarded(loadNamespaces)();
};
$("login").addEventListener("submit", (event) => {
  event.preventDefault();
  const text = $("token").value.trim();
  $("token").value = "";
  useToken(text);
});
$("forget").addEventListener("click", () => useToken(""));
guarded(loadNamespaces)();
`;
