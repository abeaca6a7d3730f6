/** Creates or edits a key. Whatever the user leaves alone is saved exactly as it was read. */
import { useMemo, useState } from "preact/hooks";
import { navigate } from "../kit/browser.ts";
import { Dialog } from "../kit/dialog.tsx";
import { Consent, Name, Time } from "../kit/parts.tsx";
import { bytes, counted } from "../model/format.ts";
import { formatJson, isJsonType, jsonError } from "../model/json.ts";
import {
  type Base,
  baseOf,
  type Draft,
  editableText,
  faultOf,
  keepsValue,
  putDraft,
  type TextField,
} from "./draft.ts";
import { KeyChange } from "./key-change.tsx";
import { useKeyGuard } from "./key-guard.ts";
import type { Scope } from "./scope.ts";
import { isShownWhole } from "./value-view.tsx";
import { isSameVersion, missingKey, type Sibling, type StoredKey } from "./values.ts";

interface Props {
  readonly scope: Scope;
  /** Absent for a new key. */
  readonly stored?: StoredKey;
  /** The value to start from; the first by default. */
  readonly sibling?: Sibling | undefined;
}

/** The fields that the user has changed. The others follow the version that the user accepts. */
function editsOf(fields: Draft, old: Partial<Draft>, part: Partial<Draft>): Partial<Draft> {
  const edits = { ...old, ...part };
  for (const name of Object.keys(part) as (keyof Draft)[])
    if (edits[name] === fields[name]) delete edits[name];
  return edits;
}

/** The values that saving would replace, although neither the page nor the editor shows them to their end. */
function unseenOf(base: Base, draft: Draft): readonly Sibling[] {
  const isSafe = (each: Sibling) =>
    each === base.sibling && (keepsValue(base, draft) || editableText(each) !== null);
  return base.stored.siblings.filter((each) => !isShownWhole(each) && !isSafe(each));
}

export function Editor({ scope, stored, sibling = stored?.siblings[0] }: Props) {
  const { namespace, route } = scope;
  const [name, setName] = useState(stored?.name ?? route.prefix);
  const opened = useMemo(() => stored ?? missingKey(namespace.name, name), [stored, name]);
  const guard = useKeyGuard(scope, opened, stored === undefined);
  const { accepted } = guard;
  const base = useMemo(() => baseOf(accepted, sibling, namespace.defaultTtlSeconds), [accepted]);
  const [edits, setEdits] = useState<Partial<Draft>>({});
  // The user's value keeps the content type that it was written for.
  const ownType = edits.value !== undefined && sibling && { type: sibling.contentType };
  const fields = { ...base.fields, ...ownType };
  const draft = { ...fields, ...edits };
  const change = (part: Partial<Draft>) => setEdits((old) => editsOf(fields, old, part));
  // For a later version, the question about the change says what is not shown.
  const unseen = isSameVersion(accepted, opened) ? unseenOf(base, draft) : [];
  const [mayReplaceUnseen, allowUnseen] = useState(false);
  const submit = async (_: unknown, closed: AbortSignal): Promise<void> => {
    const fault = faultOf(base, draft);
    if (fault !== null) throw new Error(`Not saved. ${fault}.`);
    if (unseen.length > 0 && !mayReplaceUnseen)
      throw new Error("Not saved: this replaces more than is shown. To go on, tick the box.");
    await guard.write("Not saved", (conditions) => putDraft(base, draft, conditions));
    if (!closed.aborted && stored === undefined && scope.may("read", name))
      navigate({ ...route, key: name });
  };
  return (
    <Dialog title={stored ? "Edit" : "New key"} action="Save" guardsDraft onSubmit={submit}>
      <KeyField name={name} onChange={stored ? undefined : setName} />
      <Fields before={base.fields} draft={draft} change={change} />
      <Notes base={base} />
      {unseen.length > 0 && (
        <div id="unseen" class="warning">
          <Consent isGiven={mayReplaceUnseen} onChange={allowUnseen}>
            Replace {bytes(unseen.reduce((sum, { size }) => sum + size, 0))} of which only the start
            was shown
          </Consent>
        </div>
      )}
      <KeyChange
        scope={scope}
        guard={guard}
        consent={
          sibling ? "Save the fields that I changed over this version" : "Replace this when I save"
        }
        consentIfGone={sibling ? "Create it again when I save" : "Create it when I save"}
      />
    </Dialog>
  );
}

function KeyField(props: {
  readonly name: string;
  /** Undefined if the name is fixed. */
  readonly onChange: ((name: string) => void) | undefined;
}) {
  const { name, onChange } = props;
  if (onChange === undefined)
    return (
      <p class="mono">
        <Name text={name} />
      </p>
    );
  return (
    <label>
      Key
      <input
        name="key"
        class="mono"
        value={name}
        onInput={(event) => onChange(event.currentTarget.value)}
        required
      />
    </label>
  );
}

interface FieldsProps {
  readonly before: Draft;
  readonly draft: Draft;
  readonly change: (part: Partial<Draft>) => void;
}

function Fields({ before, draft, change }: FieldsProps) {
  const bind = (name: TextField) => ({
    name,
    class: "mono",
    value: draft[name],
    onInput: (event: Event) => change({ [name]: (event.target as HTMLInputElement).value }),
  });
  const choose = (file: File | undefined) => change({ file, type: file?.type ?? before.type });
  return (
    <>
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

function Notes({ base: { stored, sibling, isGone } }: { readonly base: Base }) {
  if (sibling === undefined) return null;
  const reason = sibling.value.length < sibling.size ? "too long to edit here" : "not text";
  const others = stored.siblings.length - 1;
  return (
    <p id="edit-note" class="soft small">
      {editableText(sibling) === null &&
        `The value is ${reason}: saving without typing keeps its bytes. `}
      {others > 0 && `Saving also replaces ${counted(others, "other sibling")}. `}
      {sibling.expires !== null && !isGone && (
        <>
          It expires <Time seconds={sibling.expires} />, also after saving, unless you change the
          seconds.
        </>
      )}
    </p>
  );
}
