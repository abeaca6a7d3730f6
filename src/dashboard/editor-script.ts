/** Dashboard script: the dialogs that save and delete a key. */
export const EDITOR_SCRIPT = `
// One dialog at a time, because its close event fires a moment after it has closed.
let isDialogOpen = false;
const openDialog = (dialog) => new Promise((resolve) => {
  if (isDialogOpen) { resolve(""); return; }
  isDialogOpen = true;
  dialog.returnValue = "";
  dialog.addEventListener("close", () => { isDialogOpen = false; resolve(dialog.returnValue); }, { once: true });
  dialog.showModal();
});

// target is the result of readKey plus the key, or null for a new key.
const editKey = async (target, sibling) => {
  $("edit-title").textContent = target === null ? "New key" : "Edit";
  $("edit-key").value = target === null ? "" : target.key;
  $("edit-key").readOnly = target !== null;
  $("edit-type").value = sibling === null ? "text/plain" : sibling.contentType;
  const isWhole = sibling === null || sibling.value.length === sibling.size;
  const text = sibling === null ? "" : isWhole ? asText(sibling.value) : null;
  $("edit-value").value = text ?? "";
  // A textarea normalizes line ends, so an unchanged value is sent back as its original bytes.
  const before = $("edit-value").value;
  const expires = sibling === null ? null : sibling.expires;
  // At least 1, because 0 means never and this clock may be ahead of the node's.
  const ttlBefore = expires === null ? "0" : String(Math.max(1, Math.round(expires - Date.now() / 1000)));
  $("edit-ttl").value = ttlBefore;
  const notes = [];
  if (text === null) notes.push("The value is " + (isWhole ? "not text" : "too long to edit here") + ": saving without typing keeps its bytes.");
  if (expires !== null) notes.push("It expires " + when(expires) + ", also after saving, unless you change the seconds.");
  $("edit-note").textContent = notes.join(" ");
  if ((await openDialog($("edit"))) !== "save") return;
  // Read the form before the first request: meanwhile the user may reopen the dialog or switch namespaces.
  // An input drops line breaks, so an existing key must not be read back from it.
  const key = target === null ? $("edit-key").value : target.key;
  const url = kvUrl(key);
  const serial = keySerial;
  const typed = $("edit-value").value;
  const headers = { "content-type": $("edit-type").value || "application/octet-stream" };
  const ttl = $("edit-ttl").value.trim() || "0";
  const lifetime = expires !== null && ttl === ttlBefore ? { expires } : { ttl };
  const present = target ?? (await readKey(url));
  if (target === null && present.siblings.length > 0) {
    if (serial === keySerial) await showKey(key);
    showError("This key already has a value: review it, then edit it.");
    return;
  }
  Object.assign(headers, headersOfSeen(present));
  if (sibling !== null && sibling.metadata !== null) headers["gyre-metadata"] = encodeURIComponent(sibling.metadata);
  const unchanged = sibling !== null && typed === before;
  const body = !unchanged ? typed : isWhole ? sibling.value : await wholeValue(url, sibling.etag);
  const response = await request(url + "&" + new URLSearchParams(lifetime), { method: "PUT", headers, body });
  showError(response.ok ? "" : await problemText(response));
  if (response.ok || response.status === 412) await showAgain(key, serial);
};
// A write replaces what was shown. To an atomic key that has changed since, it gets 412.
const headersOfSeen = ({ context, siblings: [first] }) => ({
  ...(context !== null && { "gyre-context": context }),
  ...(first?.revision && { "if-match": first.etag }),
});
// Returns a Blob, which browsers keep on disk if it is large.
const wholeValue = async (url, etag) => {
  const response = await request(url + "&conflict=siblings", { headers: { "if-match": etag }, cache: "no-store" });
  if (!response.ok) throw new Error(await problemText(response));
  return await response.blob();
};

// Refreshes after a write, unless the user has opened another key since.
const showAgain = async (key, serial) => {
  await listKeys(null);
  if (serial === keySerial) await showKey(key);
};

const deleteKey = async () => {
  const { key } = shown;
  const headers = headersOfSeen(shown);
  const url = kvUrl(key);
  const serial = keySerial;
  $("confirm-text").replaceChildren("Delete \\u201c", named(el("bdi"), key), "\\u201d from every region?");
  if ((await openDialog($("confirm"))) !== "yes") return;
  const response = await request(url, { method: "DELETE", headers });
  showError(response.ok ? "" : await problemText(response));
  await showAgain(key, serial);
};
`;
