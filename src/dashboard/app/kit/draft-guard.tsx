/** Keeps what the user has typed into a dialog from being lost by accident. */
import type { RefObject } from "preact";
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";

function contentOf(dialog: HTMLDialogElement | null): string {
  const fields = [...new FormData(dialog?.querySelector("form") ?? undefined)];
  return JSON.stringify(fields, (_, value) => (value instanceof File ? value.name : value));
}

/**
 * Returns a test of whether the form has changed since it opened. If so, the browser asks before it leaves the page.
 */
export function useDraftGuard(
  dialog: RefObject<HTMLDialogElement | null>,
  isOn: boolean,
): () => boolean {
  const initial = useRef("");
  const hasDraft = useMemo(
    () => () => isOn && contentOf(dialog.current) !== initial.current,
    [dialog, isOn],
  );
  useLayoutEffect(() => {
    initial.current = contentOf(dialog.current);
    const onUnload = (event: Event): void => {
      if (hasDraft()) event.preventDefault();
    };
    addEventListener("beforeunload", onUnload);
    return () => removeEventListener("beforeunload", onUnload);
  }, [dialog, hasDraft]);
  return hasDraft;
}

export function DiscardQuestion(props: {
  readonly onKeep: () => void;
  readonly onDiscard: () => void;
}) {
  const keep = useRef<HTMLButtonElement>(null);
  useLayoutEffect(() => keep.current?.focus(), []);
  return (
    <div id="discard" class="row caution" role="alert">
      <b class="grow">Discard your changes?</b>
      <button type="button" onClick={props.onDiscard}>
        Discard
      </button>
      <button ref={keep} type="button" class="main" onClick={props.onKeep}>
        Keep editing
      </button>
    </div>
  );
}
