/** The dashboard's script: the dialogs that save and delete a key. */
export const EDITOR_SCRIPT = `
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
`;
