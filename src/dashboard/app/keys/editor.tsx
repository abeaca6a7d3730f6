/** Creates or edits a key. Whatever the user leaves alone is saved exactly as it was read. */
import { useState } from "preact/hooks";
import { request } from "../kit/api.ts";
import { navigate } from "../kit/browser.ts";
import { Dialog } from "../kit/dialog.tsx";
import { Name, Time } from "../kit/parts.tsx";
import { formatJson, isJsonType, jsonError } from "../model/json.ts";
import { restoreLineEnds, withLineFeeds } from "../model/line-ends.ts";
import { EditConflict, isSameVersion } from "./edit-conflict.tsx";
import type { Scope } from "./scope.ts";
import {
  headersOfSeen,
  keyTarget,
  readKey,
  type Sibling,
  type StoredKey,
  textOf,
  wholeValue,
} from "./values.ts";

interface Props {
  readonly scope: Scope;
  /** Absent for a new key. */
  readonly stored?: StoredKey;
  /** The value to start from; the first by default. */
  readonly sibling?: Sibling | undefined;
}

type TextField = "key" | "type" | "value" | "ttl" | "metadata";
type Draft = Readonly<Record<TextField, string>> & { readonly file?: File | undefined };

const editableText = (sibling: Sibling) =>
  sibling.value.length === sibling.size ? textOf(sibling) : null;

function draftOf({ scope, stored, sibling }: Props): Draft {
  const key = stored?.name ?? scope.route.prefix;
  if (sibling === undefined)
    return {
      key,
      type: "text/plain",
      value: "",
      ttl: String(scope.namespace.defaultTtlSeconds),
      metadata: "",
    };
  const { expires, contentType, metadata } = sibling;
  // At least 1, because 0 means never and this clock may be ahead of the node's.
  const ttl = expires === null ? 0 : Math.max(1, Math.round(expires - Date.now() / 1000));
  const value = withLineFeeds(editableText(sibling) ?? "");
  return { key, type: contentType, value, ttl: String(ttl), metadata };
}

/** Reads the key again. @throws Error unless it is as the user has `accepted` it, or missing for a new key. */
async function readUnchanged(
  scope: Scope,
  key: string,
  accepted: StoredKey | undefined,
): Promise<StoredKey | undefined> {
  if (!scope.may("read", key)) return accepted;
  const seen = await readKey(scope.namespace.name, key);
  if (accepted === undefined && seen.siblings.length > 0)
    throw new Error("This key already has a value: review it, then edit it.");
  if (accepted !== undefined && !isSameVersion(seen, accepted))
    throw new Error("Not saved: the key has changed. To save anyway, tick the box above.");
  return seen;
}

async function save(
  { scope, stored, sibling }: Props,
  before: Draft,
  draft: Draft,
  accepted: StoredKey | undefined,
): Promise<void> {
  const { key, file, value, metadata } = draft;
  const isKept = stored !== undefined && sibling !== undefined && value === before.value;
  const isChecked =
    !file && isJsonType(draft.type) && !(isKept && (draft.type === before.type || value === ""));
  const fault = isChecked && jsonError(value);
  if (fault) throw new Error("Not saved: correct the JSON, or change the content type.");
  const seen = await readUnchanged(scope, key, accepted);
  const headers = {
    "content-type": draft.type || "application/octet-stream",
    ...(seen ? headersOfSeen(seen) : { "if-none-match": "*" }),
    ...(metadata && { "gyre-metadata": encodeURIComponent(metadata) }),
  };
  const lifetime =
    sibling?.expires && draft.ttl === before.ttl
      ? `expires=${sibling.expires}`
      : new URLSearchParams({ ttl: draft.ttl.trim() || "0" });
  const original = (sibling && editableText(sibling)) ?? "";
  const body =
    file ?? (isKept ? await wholeValue(stored, sibling) : restoreLineEnds(original, value));
  await request(`${keyTarget(scope.namespace.name, key)}&${lifetime}`, {
    method: "PUT",
    headers,
    body,
    // No timeout: an upload takes as long as the link needs.
    signal: null,
  });
}

export function Editor(given: Props) {
  const { scope, stored, sibling = stored?.siblings[0] } = given;
  const props = { ...given, sibling };
  const [before] = useState(() => draftOf(props));
  const [draft, setDraft] = useState(before);
  const [accepted, accept] = useState(stored);
  const [isSaving, setSaving] = useState(false);
  const change = (part: Partial<Draft>) => setDraft((old) => ({ ...old, ...part }));
  const submit = async (_: unknown, closed: AbortSignal): Promise<void> => {
    setSaving(true);
    await save(props, before, draft, accepted).finally(() => {
      setSaving(false);
      scope.live.reload();
    });
    if (!closed.aborted && stored === undefined && scope.may("read", draft.key))
      navigate({ ...scope.route, key: draft.key });
  };
  return (
    <Dialog title={stored ? "Edit" : "New key"} action="Save" guardsDraft onSubmit={submit}>
      <Fields stored={stored} before={before} draft={draft} change={change} />
      {sibling && <Notes sibling={sibling} />}
      {stored && (
        <EditConflict scope={scope} stored={stored} isHidden={isSaving} onAccept={accept} />
      )}
    </Dialog>
  );
}

interface FieldsProps {
  readonly stored: StoredKey | undefined;
  readonly before: Draft;
  readonly draft: Draft;
  readonly change: (part: Partial<Draft>) => void;
}

function Fields({ stored, before, draft, change }: FieldsProps) {
  const bind = (name: TextField) => ({
    name,
    class: "mono",
    value: draft[name],
    onInput: (event: Event) => change({ [name]: (event.target as HTMLInputElement).value }),
  });
  const choose = (file: File | undefined) => change({ file, type: file?.type ?? before.type });
  return (
    <>
      {stored ? (
        <p class="mono">
          <Name text={stored.name} />
        </p>
      ) : (
        <label>
          Key
          <input {...bind("key")} required />
        </label>
      )}
      <label>
        Value
        <textarea {...bind("value")} disabled={draft.file !== undefined} />
      </label>
      {isJsonType(draft.type) && draft.value !== "" && !draft.file && (
        <JsonCheck text={draft.value} onFormat={(value) => change({ value })} />
      )}
      <div class="columns">
        <label>
          Content type
          <input {...bind("type")} list="types" pattern="[ -~]*" title="ASCII text" />
        </label>
        <label>
          Or upload a file
          <input
            name="file"
            type="file"
            onChange={(event) => choose(event.currentTarget.files?.[0])}
          />
        </label>
        <label>
          Seconds to live, 0 for never
          <input {...bind("ttl")} inputMode="decimal" />
        </label>
        <label>
          Metadata, as JSON
          <input {...bind("metadata")} />
        </label>
      </div>
      <datalist id="types">
        <option value="application/json" />
        <option value="text/plain" />
      </datalist>
    </>
  );
}

function JsonCheck({
  text,
  onFormat,
}: {
  readonly text: string;
  readonly onFormat: (text: string) => void;
}) {
  const fault = jsonError(text);
  return (
    <div class="row small">
      <span id="json-check" class={fault ? "grow trouble" : "grow soft"}>
        {fault ? `Not valid JSON: ${fault}` : "Valid JSON"}
      </span>
      <button type="button" disabled={fault !== null} onClick={() => onFormat(formatJson(text))}>
        Format
      </button>
    </div>
  );
}

function Notes({ sibling }: { readonly sibling: Sibling }) {
  const reason = sibling.value.length < sibling.size ? "too long to edit here" : "not text";
  return (
    <p id="edit-note" class="soft small">
      {editableText(sibling) === null &&
        `The value is ${reason}: saving without typing keeps its bytes. `}
      {sibling.expires !== null && (
        <>
          It expires <Time seconds={sibling.expires} />, also after saving, unless you change the
          seconds.
        </>
      )}
    </p>
  );
}
