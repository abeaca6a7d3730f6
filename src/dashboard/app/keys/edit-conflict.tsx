/** Notices that someone else has changed a key while it is being edited. */
import { useLayoutEffect, useState } from "preact/hooks";
import { useResource } from "../kit/resource.ts";
import { bytes } from "../model/format.ts";
import { PREVIEW_BYTES_MAX, SLOW_POLL_MS } from "../model/limits.ts";
import type { Scope } from "./scope.ts";
import { readKey, type StoredKey, textOf } from "./values.ts";

const versionOf = ({ siblings }: StoredKey): string =>
  String(siblings.map(({ etag, dot, revision }) => [etag, dot, revision]).sort());

export const isSameVersion = (a: StoredKey, b: StoredKey): boolean => versionOf(a) === versionOf(b);

interface Props {
  readonly scope: Scope;
  /** The key as it was when the editor opened. */
  readonly stored: StoredKey;
  /** While saving, the change may be the user's own. */
  readonly isHidden: boolean;
  /** Called with the version that the user agrees to replace. */
  readonly onAccept: (seen: StoredKey) => void;
}

export function EditConflict({ scope, stored, isHidden, onAccept }: Props) {
  const { live, namespace } = scope;
  const [accepted, setAccepted] = useState(stored);
  // It polls too, because the dialog outlasts the view and its watch.
  const { value: current = stored, reload } = useResource(
    (signal) => readKey(namespace.name, stored.name, signal),
    SLOW_POLL_MS,
  );
  useLayoutEffect(() => live.listen(stored.name, reload), [live, stored, reload]);
  if (isHidden || isSameVersion(current, stored)) return null;
  const isAccepted = isSameVersion(current, accepted);
  const toggle = (): void => {
    const seen = isAccepted ? stored : current;
    setAccepted(seen);
    onAccept(seen);
  };
  const isGone = current.siblings.length === 0;
  return (
    <div id="conflict" class="warning stack" role="alert">
      {isGone
        ? "This key was deleted or has expired since you began to edit it."
        : "This key has changed since you began to edit it. It now holds:"}
      {current.siblings.map((sibling) => (
        <pre key={sibling.dot} class="sample">
          {textOf(sibling, PREVIEW_BYTES_MAX) ?? `${bytes(sibling.size)} of binary data`}
          {sibling.size > PREVIEW_BYTES_MAX && "…"}
        </pre>
      ))}
      <label>
        <input type="checkbox" checked={isAccepted} onChange={toggle} />
        {isGone ? "Create it again when I save" : "Replace this when I save"}
      </label>
    </div>
  );
}
