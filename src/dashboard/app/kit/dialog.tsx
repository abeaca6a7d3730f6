/** Modal forms. One is open at a time, and it keeps the data that it was opened with. */
import { type ComponentChildren, cloneElement, type VNode } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { messageOf } from "./api.ts";
import { DiscardQuestion, useDraftGuard } from "./draft-guard.tsx";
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
  /** Once the form has changed, Escape and leaving the page ask first. */
  readonly guardsDraft?: boolean;
  /** If it throws, the dialog stays open with its input. `closed` aborts when the user closes it. */
  readonly onSubmit?: (field: Fields, closed: AbortSignal) => Promise<void>;
  readonly children: ComponentChildren;
}

export function Dialog(props: Props) {
  const { title, guardsDraft = false, onSubmit, children } = props;
  const element = useRef<HTMLDialogElement>(null);
  const { self, closed } = useMemo(
    () => ({ self: currentDialog.value, closed: new AbortController() }),
    [],
  );
  const [error, setError] = useState("");
  const [isBusy, setBusy] = useState(false);
  /** While the user is asked whether to discard the draft: the element that had the focus. */
  const [asking, setAsking] = useState<{ readonly focus: Element | null } | null>(null);
  const hasDraft = useDraftGuard(element, guardsDraft);
  useLayoutEffect(() => element.current?.showModal(), []);
  const close = (): void => {
    closed.abort();
    element.current?.close();
    if (currentDialog.value === self) currentDialog.set(null);
  };
  const dismiss = (event: Event): void => {
    // A file input whose picker is dismissed fires `cancel` too.
    if (event.target !== element.current) return;
    if (closed.signal.aborted || !hasDraft()) {
      close();
      return;
    }
    event.preventDefault();
    setAsking(asking ?? { focus: document.activeElement });
    // A page cannot prevent a second Escape from closing the dialog.
    if (!element.current?.open) element.current?.showModal();
  };
  const keep = (): void => {
    if (asking?.focus instanceof HTMLElement) asking.focus.focus();
    setAsking(null);
  };
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isBusy) return;
    const data = new FormData(event.currentTarget as HTMLFormElement);
    setBusy(true);
    setError("");
    setAsking(null);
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
    <dialog ref={element} aria-labelledby="dialog-title" onCancel={dismiss} onClose={dismiss}>
      <form onSubmit={submit} autocomplete="off" spellcheck={false}>
        <h2 id="dialog-title">{title}</h2>
        {children}
        {error && (
          <p class="error" role="alert">
            {error}
          </p>
        )}
        {asking ? (
          <DiscardQuestion onKeep={keep} onDiscard={close} />
        ) : (
          <Buttons {...props} isBusy={isBusy} onClose={close} />
        )}
      </form>
    </dialog>
  );
}

function Buttons(props: Props & { readonly isBusy: boolean; readonly onClose: () => void }) {
  const { action, isDangerous = false, isDisabled = false, isBusy, onClose } = props;
  return (
    <div class="row end">
      <button type="button" onClick={onClose}>
        {action === undefined || isBusy ? "Close" : "Cancel"}
      </button>
      {action && (
        <button
          type="submit"
          class={isDangerous ? "main destructive" : "main"}
          disabled={isDisabled}
          aria-busy={isBusy}
        >
          {action}
        </button>
      )}
    </div>
  );
}
