/** Modal forms. One is open at a time, and it keeps the data that it was opened with. */
import { type ComponentChildren, cloneElement, type VNode } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { messageOf } from "./api.ts";
import { Store } from "./store.ts";

export const currentDialog = new Store<VNode | null>(null);
/** The error of an action that has no open dialog to show it. */
export const notice = new Store("");

let opened = 0;

export function openDialog(dialog: VNode): void {
  currentDialog.set(cloneElement(dialog, { key: ++opened }));
}

/** The text of a form's field, as it was on submit. */
export type Fields = (name: string) => string;

interface Props {
  readonly title: string;
  /** The label of the submit button. Without it, the dialog can only be closed. */
  readonly action?: string;
  readonly isDangerous?: boolean;
  readonly isDisabled?: boolean;
  /** If it throws, the dialog stays open with its input. `closed` aborts when the user closes it. */
  readonly onSubmit?: (field: Fields, closed: AbortSignal) => Promise<void>;
  readonly children: ComponentChildren;
}

export function Dialog({
  title,
  action,
  isDangerous = false,
  isDisabled = false,
  onSubmit,
  children,
}: Props) {
  const element = useRef<HTMLDialogElement>(null);
  const { self, closed } = useMemo(
    () => ({ self: currentDialog.value, closed: new AbortController() }),
    [],
  );
  const [error, setError] = useState("");
  const [isBusy, setBusy] = useState(false);
  useLayoutEffect(() => element.current?.showModal(), []);
  const close = (): void => {
    closed.abort();
    element.current?.close();
    if (currentDialog.value === self) currentDialog.set(null);
  };
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isBusy) return;
    const data = new FormData(event.currentTarget as HTMLFormElement);
    setBusy(true);
    setError("");
    try {
      await onSubmit?.((name) => String(data.get(name) ?? ""), closed.signal);
      close();
    } catch (failure) {
      if (closed.signal.aborted) notice.set(`${title}: ${messageOf(failure)}`);
      setError(messageOf(failure));
      setBusy(false);
    }
  };
  return (
    <dialog ref={element} aria-labelledby="dialog-title" onClose={close}>
      <form onSubmit={submit} autocomplete="off" spellcheck={false}>
        <h2 id="dialog-title">{title}</h2>
        {children}
        {error && (
          <p class="error" role="alert">
            {error}
          </p>
        )}
        <div class="row end">
          <button type="button" onClick={close}>
            {action === undefined || isBusy ? "Close" : "Cancel"}
          </button>
          {action && (
            <button
              type="submit"
              class={isDangerous ? "main danger" : "main"}
              disabled={isDisabled}
              aria-busy={isBusy}
            >
              {action}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
