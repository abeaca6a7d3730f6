/** Lists the selected keys first, so that it deletes exactly the keys and versions that the user has confirmed. */

import { useMemo, useState } from "preact/hooks";
import { isTransient, messageOf } from "../kit/api.ts";
import { sleep } from "../kit/browser.ts";
import { Dialog, type Fields } from "../kit/dialog.tsx";
import { Consent, Failure, Name, useReveal } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { deleteAll } from "../model/bulk-deletion.ts";
import { bytes, counted, number, relative } from "../model/format.ts";
import { BULK_ROWS, BULK_UNTYPED_MAX, POLL_MS } from "../model/limits.ts";
import type { Choice } from "../model/selection.ts";
import { type DoomedKey, deleteDoomed, findDoomed, paceOf } from "./doomed-keys.ts";
import type { Scope } from "./scope.ts";

interface Props {
  readonly scope: Scope;
  readonly choices: readonly Choice[];
  readonly onDone: () => void;
}

interface Progress {
  readonly deleted: number;
  readonly total: number;
  readonly isWaiting?: boolean;
}

const progressText = ({ deleted, total }: Progress) =>
  `${number(deleted)} of ${counted(total, "key")} deleted.`;

function ProgressBar(progress: Progress) {
  const { deleted, total, isWaiting } = progress;
  return (
    <>
      <progress max={total} value={deleted} aria-label="Deleted keys" />
      <p class={isWaiting ? "warning" : "soft"}>
        {progressText(progress)}
        {isWaiting && " The cluster is slow or unavailable. Trying again."}
      </p>
    </>
  );
}

function summaryOf({ total, size, siblingCount = 1, expiration, metadata }: DoomedKey): string {
  const parts = [
    total === undefined ? bytes(size) : `total ${number(Number(total))}`,
    siblingCount > 1 && counted(siblingCount, "sibling"),
    metadata !== undefined && "with metadata",
    expiration !== undefined && `expires ${relative(expiration, Date.now())}`,
  ];
  return parts.filter(Boolean).join(", ");
}

function KeyRows({
  keys,
  isBare,
}: {
  readonly keys: readonly DoomedKey[];
  readonly isBare?: boolean;
}) {
  const [rowsMax, setRowsMax] = useState(BULK_ROWS);
  if (keys.length === 0) return null;
  return (
    <ul class="sample doomed">
      {keys.slice(0, rowsMax).map((key) => (
        <li key={key.name}>
          <span class="mono">
            <Name text={key.name} />
          </span>
          {!isBare && <span class="soft small">{summaryOf(key)}</span>}
        </li>
      ))}
      {keys.length > rowsMax && (
        <li>
          <button type="button" onClick={() => setRowsMax(keys.length)}>
            Show {number(keys.length - rowsMax)} more
          </button>
        </li>
      )}
    </ul>
  );
}

function ChangedKeys(props: {
  readonly keys: readonly DoomedKey[];
  readonly isGiven: boolean;
  readonly onChange: (isGiven: boolean) => void;
}) {
  const { keys, ...consent } = props;
  return (
    <div id="conflict" ref={useReveal()} class="warning stack">
      <b role="alert">Changed meanwhile, and therefore kept: {counted(keys.length, "key")}.</b>
      <KeyRows keys={keys} isBare />
      <Consent {...consent}>Delete these too, whatever they hold</Consent>
    </div>
  );
}

/** The state of a deletion, which goes on with the keys that are left each time that it is `run`. */
function useDeletion(scope: Scope, keys: readonly DoomedKey[]) {
  const byName = useMemo(() => new Map(keys.map((key) => [key.name, key])), [keys]);
  const left = useMemo(() => new Set(byName.keys()), [byName]);
  const [progress, setProgress] = useState<Progress | null>(null);
  const [changed, setChanged] = useState<ReadonlySet<string>>(new Set());
  /** The changed keys that the user has agreed to delete in any version. */
  const [released, release] = useState<ReadonlySet<string>>(new Set());
  const run = async (closed: AbortSignal): Promise<void> => {
    const counts = () => ({ deleted: keys.length - left.size, total: keys.length });
    const pace = paceOf(scope);
    const refused = new Set(changed);
    const send = async (operations: readonly { readonly key: string }[]) => {
      const batch = operations.map(({ key: name }) =>
        released.has(name) ? { name, size: 0 } : (byName.get(name) as DoomedKey),
      );
      const outcomes = await deleteDoomed(scope, batch, pace);
      for (const [index, { name }] of batch.entries())
        if (outcomes[index]?.status === 412) refused.add(name);
      return outcomes;
    };
    setProgress(counts());
    try {
      await deleteAll(left, {
        pace,
        send,
        isTransient,
        pause: () => sleep(POLL_MS),
        isStopped: () => closed.aborted,
        onProgress: (isWaiting) => setProgress({ ...counts(), isWaiting }),
      });
    } catch (cause) {
      setChanged(refused);
      throw new Error(`${progressText(counts())} ${messageOf(cause)}`, { cause });
    } finally {
      setProgress(null);
      scope.live.reload();
    }
  };
  const remaining = keys.filter(({ name }) => left.has(name));
  const kept = remaining.filter(({ name }) => changed.has(name));
  const others = remaining.filter(({ name }) => !changed.has(name));
  const consent = {
    isGiven: kept.every(({ name }) => released.has(name)),
    onChange: (isGiven: boolean) => release(isGiven ? changed : new Set()),
  };
  return { run, progress, remaining, kept, others, consent };
}

const NO_KEYS: readonly DoomedKey[] = [];

export function BulkDelete({ scope, choices, onDone }: Props) {
  const { name } = scope.namespace;
  const { value: found, error } = useResource((signal) => findDoomed(scope, choices, signal));
  const keys = found?.keys ?? NO_KEYS;
  const { run, progress, remaining, kept, others, consent } = useDeletion(scope, keys);
  const unread = others.filter(({ version }) => version === undefined).length;
  const mustType = keys.length > BULK_UNTYPED_MAX;
  const submit = async (field: Fields, closed: AbortSignal): Promise<void> => {
    if (mustType && field("confirmation") !== name) throw new Error(`Type “${name}” to confirm.`);
    await run(closed);
    onDone();
  };
  return (
    <Dialog
      title="Delete keys"
      action={found ? `Delete ${counted(remaining.length, "key")}` : "Counting…"}
      isDangerous
      isDisabled={keys.length === 0}
      onSubmit={submit}
    >
      <p>
        These keys of <b>{name}</b> will be deleted in every region. This cannot be undone.
      </p>
      <KeyRows keys={others} />
      {found?.hasMore && (
        <p class="caution">
          More keys are selected, and only these will be deleted. Repeat this for the rest, or use{" "}
          <code>gyre delete --prefix</code>.
        </p>
      )}
      {unread > 0 && (
        <p id="unseen" class="warning">
          This token may not read {number(unread)} of them, so a change to those is not noticed.
        </p>
      )}
      {mustType && (
        <label>
          Type the name of the namespace to confirm
          <input name="confirmation" class="mono" />
        </label>
      )}
      {kept.length > 0 && <ChangedKeys keys={kept} {...consent} />}
      {progress && <ProgressBar {...progress} />}
      <Failure error={error} />
    </Dialog>
  );
}
