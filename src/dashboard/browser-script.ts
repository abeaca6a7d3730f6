/** Dashboard script: the key list and its controls. It starts the data browser, so it must come last. */
export const BROWSER_SCRIPT = `
let cursor = null;
// A response to a superseded request is dropped: it may belong to another prefix or namespace.
let listSerial = 0;
let namespacesSerial = 0;

const problemText = async (response) => {
  try {
    const problem = await response.json();
    return problem.detail + " (" + problem.code + ", " + problem.requestId + ")";
  } catch {
    return "The node answered " + response.status;
  }
};

const listKeys = async (next) => {
  const query = new URLSearchParams({ limit: "100" });
  if ($("prefix").value !== "") query.set("prefix", $("prefix").value);
  if (next !== null) query.set("cursor", next);
  const serial = ++listSerial;
  $("new").hidden = holdsCounters();
  if (next === null) $("more").hidden = true;
  const response = await request(at("/v1/keys/") + $("namespace").value + "?" + query);
  const page = response.ok ? await response.json() : null;
  const problem = response.ok ? "" : await problemText(response);
  if (serial !== listSerial) return;
  if (page === null) {
    // A 503 is transient (nodes are down, or this one has just started), and that is when people open this page.
    const isTransient = response.status === 503;
    $("keys-note").textContent = problem + (isTransient ? ". Trying again." : "");
    if (isTransient) setTimeout(() => { if (serial === listSerial) guarded(listKeys)(next); }, POLL_MS);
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

const labelOf = ({ name, kind = "plain", windowSeconds }) => {
  if (kind === "plain") return name;
  return name + " (" + kind + (kind === "counters" ? ", " + number(windowSeconds) + " s" : "") + ")";
};
const loadNamespaces = async () => {
  const serial = ++namespacesSerial;
  const response = await request(at("/v1/namespaces"));
  const namespaces = response.ok ? (await response.json()).namespaces : [{ name: "default" }];
  if (serial !== namespacesSerial) return;
  const names = namespaces.map((one) => one.name);
  counterNamespaces = namespaces.filter((one) => one.kind === "counters").map((one) => one.name);
  const chosen = $("namespace").value;
  $("namespace").replaceChildren(...namespaces.map((one) => new Option(labelOf(one), one.name, false, one.name === chosen)));
  if (chosen !== "" && !names.includes(chosen)) closeKey();
  await listKeys(null);
};
const guarded = (act) => async (...inputs) => {
  try {
    await act(...inputs);
  } catch (error) {
    showError(error instanceof TypeError ? "This node is not responding. Try again." : error.message);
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
  showError("");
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
