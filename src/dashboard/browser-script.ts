/** The dashboard's script: the list of a namespace's keys, and what its controls do. It starts the data browser, so it stands last. */
export const BROWSER_SCRIPT = `
let cursor = null;
// An answer that comes after the next question is thrown away: it may be of another prefix or namespace.
let listTurn = 0;
let namespacesTurn = 0;

const problemText = async (answer) => {
  try {
    const problem = await answer.json();
    return problem.detail + " (" + problem.code + ", " + problem.requestId + ")";
  } catch {
    return "The node answered " + answer.status;
  }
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

const loadNamespaces = async () => {
  const turn = ++namespacesTurn;
  const answer = await ask(at("/v1/namespaces"));
  const names = answer.ok ? (await answer.json()).namespaces.map((one) => one.name) : ["default"];
  if (turn !== namespacesTurn) return;
  const chosen = $("namespace").value;
  $("namespace").replaceChildren(...names.map((name) => new Option(name, name, false, name === chosen)));
  if (chosen !== "" && !names.includes(chosen)) closeKey();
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
