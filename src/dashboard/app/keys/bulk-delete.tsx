/** Lists the selected keys first, so that it deletes exactly the keys that the user has confirmed. */
import { useState } from "preact/hooks";
import { LIST_LIMIT_MAX } from "../../../core/base/limits.ts";
import { messageOf, sendJson } from "../kit/api.ts";
import { Dialog, type Fields } from "../kit/dialog.tsx";
import { Failure, Name } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import type { Entry, KeyPage } from "../model/folder-scan.ts";
import { counted, number } from "../model/format.ts";
import { BULK_BATCH_KEYS, BULK_KEYS_MAX, BULK_UNTYPED_MAX } from "../model/limits.ts";
import type { Scope } from "./scope.ts";
import { listKeys } from "./values.ts";

const NAMES_SHOWN = 6;

interface Props {
  readonly scope: Scope;
  readonly choices: readonly Pick<Entry, "name" | "isFolder">[];
  readonly onDone: () => void;
}

/** Stops once it has more than BULK_KEYS_MAX. */
async function keysOf({ scope, choices }: Props, signal: AbortSignal): Promise<string[]> {
  const keys = choices.filter(({ isFolder }) => !isFolder).map(({ name }) => name);
  for (const { name: prefix } of choices.filter(({ isFolder }) => isFolder)) {
    let cursor: string | undefined = "";
    while (cursor !== undefined && keys.length <= BULK_KEYS_MAX) {
      const page: KeyPage = await listKeys(
        scope.namespace.name,
        { prefix, cursor, limit: String(LIST_LIMIT_MAX) },
        signal,
      );
      keys.push(...page.keys.map(({ name }) => name));
      cursor = page.cursor;
    }
  }
  return keys;
}

/** Adds each key to `deleted` once that is confirmed. A busy node may do only some. @throws if it did none. */
async function deleteBatch(
  namespace: string,
  keys: readonly string[],
  deleted: Set<string>,
): Promise<void> {
  const ops = keys.map((key) => ({ op: "delete", key }));
  const { results } = await sendJson<{ results: { status: number; error?: { detail: string } }[] }>(
    "POST",
    `/v1/batch/${namespace}`,
    { ops },
  );
  for (const [index, key] of keys.entries()) if (results[index]?.status === 204) deleted.add(key);
  if (keys.some((key) => deleted.has(key))) return;
  throw new Error(results[0]?.error?.detail ?? `The node answered ${results[0]?.status}`);
}

export function BulkDelete(props: Props) {
  const {
    namespace: { name },
    live,
  } = props.scope;
  const { value: found, error } = useResource((signal) => keysOf(props, signal));
  const keys = found?.slice(0, BULK_KEYS_MAX) ?? [];
  const [deleted] = useState(new Set<string>());
  const [progress, setProgress] = useState(0);
  const mustType = keys.length > BULK_UNTYPED_MAX;
  const submit = async (field: Fields, closed: AbortSignal): Promise<void> => {
    if (mustType && field("confirmation") !== name) throw new Error(`Type “${name}” to confirm.`);
    const left = () => keys.filter((key) => !deleted.has(key));
    try {
      while (left().length > 0) {
        if (closed.aborted) throw new Error("Stopped.");
        await deleteBatch(name, left().slice(0, BULK_BATCH_KEYS), deleted);
        setProgress(deleted.size);
      }
      props.onDone();
    } catch (cause) {
      throw new Error(
        `${number(deleted.size)} of ${counted(keys.length, "key")} deleted. ${messageOf(cause)}`,
        { cause },
      );
    } finally {
      live.reload();
    }
  };
  return (
    <Dialog
      title="Delete keys"
      action={found ? `Delete ${counted(keys.length, "key")}` : "Counting…"}
      isDangerous
      isDisabled={keys.length === 0}
      onSubmit={submit}
    >
      <p>
        These keys of <b>{name}</b> will be deleted in every region. This cannot be undone.
      </p>
      <ul class="sample mono">
        {keys.slice(0, NAMES_SHOWN).map((key) => (
          <li key={key}>
            <Name text={key} />
          </li>
        ))}
        {keys.length > NAMES_SHOWN && (
          <li class="soft">and {number(keys.length - NAMES_SHOWN)} more</li>
        )}
      </ul>
      {found && found.length > keys.length && (
        <p class="warning">
          More keys are selected, and only these will be deleted. Repeat this for the rest, or use{" "}
          <code>gyre delete --prefix</code>.
        </p>
      )}
      {mustType && (
        <label>
          Type the name of the namespace to confirm
          <input name="confirmation" class="mono" />
        </label>
      )}
      {progress > 0 && <progress max={keys.length} value={progress} aria-label="Deleted keys" />}
      <Failure error={error} />
    </Dialog>
  );
}
