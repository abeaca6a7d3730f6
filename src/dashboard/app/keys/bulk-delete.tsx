/** Lists the selected keys first, so that it deletes exactly the keys that the user has confirmed. */

import { useMemo, useState } from "preact/hooks";
import { BULK_SHARE, Pace } from "../../../client/operations/pace.ts";
import { LIST_LIMIT_MAX } from "../../../core/base/limits.ts";
import type { Api } from "../../../http/openapi/api.ts";
import { isTransient, messageOf, sendJson } from "../kit/api.ts";
import { sleep } from "../kit/browser.ts";
import { Dialog, type Fields } from "../kit/dialog.tsx";
import { Failure, Name } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { deleteAll } from "../model/bulk-deletion.ts";
import type { Entry, KeyPage } from "../model/folder-scan.ts";
import { counted, number } from "../model/format.ts";
import { BULK_KEYS_MAX, BULK_UNTYPED_MAX, POLL_MS } from "../model/limits.ts";
import type { Scope } from "./scope.ts";
import { listKeys } from "./values.ts";

const NAMES_SHOWN = 6;

interface Props {
  readonly scope: Scope;
  readonly choices: readonly Pick<Entry, "name" | "isFolder">[];
  readonly onDone: () => void;
}

function paceOf({ namespace }: Scope): Pace {
  const time = { nowMs: () => performance.now(), sleep };
  return new Pace(time, BULK_SHARE, () => namespace.requestsPerSecondPerNode ?? null);
}

/** Stops once it has more than BULK_KEYS_MAX. */
async function keysOf({ scope, choices }: Props, signal: AbortSignal): Promise<string[]> {
  const keys = choices.filter(({ isFolder }) => !isFolder).map(({ name }) => name);
  const pace = paceOf(scope);
  for (const { name: prefix } of choices.filter(({ isFolder }) => isFolder)) {
    let cursor: string | undefined = "";
    while (cursor !== undefined && keys.length <= BULK_KEYS_MAX) {
      await pace.turn(1);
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

export function BulkDelete(props: Props) {
  const {
    namespace: { name },
    live,
  } = props.scope;
  const { value: found, error } = useResource((signal) => keysOf(props, signal));
  const keys = found?.slice(0, BULK_KEYS_MAX) ?? [];
  const left = useMemo(() => new Set(keys), [found]);
  const [progress, setProgress] = useState<Progress | null>(null);
  const mustType = keys.length > BULK_UNTYPED_MAX;
  const submit = async (field: Fields, closed: AbortSignal): Promise<void> => {
    if (mustType && field("confirmation") !== name) throw new Error(`Type “${name}” to confirm.`);
    const counts = () => ({ deleted: keys.length - left.size, total: keys.length });
    setProgress(counts());
    try {
      await deleteAll(left, {
        pace: paceOf(props.scope),
        send: async (ops) =>
          (await sendJson<Api<"BatchAnswer">>("POST", `/v1/batch/${name}`, { ops })).results,
        isTransient,
        pause: () => sleep(POLL_MS),
        isStopped: () => closed.aborted,
        onProgress: (isWaiting) => setProgress({ ...counts(), isWaiting }),
      });
      props.onDone();
    } catch (cause) {
      throw new Error(`${progressText(counts())} ${messageOf(cause)}`, { cause });
    } finally {
      setProgress(null);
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
        <p class="caution">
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
      {progress && <ProgressBar {...progress} />}
      <Failure error={error} />
    </Dialog>
  );
}
