/** Modal forms. Each keeps the data that it was opened with, and outlasts the view and the token. */
import { type ComponentChildren, createContext, type RefObject, type VNode } from "preact";
import { useContext, useId, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { messageOf } from "./api.ts";
import { LoginAgain } from "./login.tsx";
import { LossQuestion, type Question, useLossGuard } from "./loss-guard.tsx";
import { Store, useStore } from "./store.ts";

/** The last is on top. A late response may open one above another, whose draft must stay. */
export const openDialogs = new Store<readonly { readonly id: number; readonly node: VNode }[]>([]);
/** The error of an action that has no open dialog to show it. */
export const notice = new Store("");

const DialogId = createContext(0);
let opened = 0;

export function openDialog(node: VNode): void {
  openDialogs.set([...openDialogs.value, { id: ++opened, node }]);
}

export function Dialogs() {
  return (
    <>
      {useStore(openDialogs).map(({ id, node }) => (
        <DialogId.Provider key={id} value={id}>
          {node}
        </DialogId.Provider>
      ))}
    </>
  );
}

/** The text of a form's field, as it was on submit. */
export type Fields = (name: string) => string;

interface Props {
  readonly title: string;
  /** The label of the submit button. Without it, the dialog can only be closed. */
  readonly action?: string;
  readonly isDangerous?: boolean;
  readonly isDisabled?: boolean;
  /** Once a named field has changed, closing the dialog and leaving the page ask first. */
  readonly guardsDraft?: boolean;
  /** What exists nowhere else, such as "the token". Closing the dialog and leaving the page always ask first. */
  readonly onlyCopyOf?: string;
  /** If it throws, the dialog stays open with its input. `closed` aborts when the user closes it. */
  readonly onSubmit?: (field: Fields, closed: AbortSignal) => Promise<void>;
  readonly children: ComponentChildren;
}

/** `dismiss` is every way in which the user closes the dialog. It asks first if there is a `question`. */
function useClosing(element: RefObject<HTMLDialogElement | null>, question: () => Question | null) {
  const id = useContext(DialogId);
  const closed = useMemo(() => new AbortController(), []);
  /** While the user is asked: the element that had the focus. */
  const [asking, setAsking] = useState<{ readonly focus: Element | null } | null>(null);
  const close = (): void => {
    closed.abort();
    element.current?.close();
    openDialogs.set(openDialogs.value.filter((each) => each.id !== id));
  };
  const dismiss = (event: Event): void => {
    // A file input whose picker is dismissed fires `cancel` too.
    if (event.target !== event.currentTarget) return;
    if (closed.signal.aborted || question() === null) {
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
  return { closed: closed.signal, asked: asking && question(), close, dismiss, keep };
}

export function Dialog(props: Props) {
  const { title, onSubmit, children } = props;
  const titleId = useId();
  const element = useRef<HTMLDialogElement>(null);
  const form = useRef<HTMLFormElement>(null);
  const [error, setError] = useState("");
  const [isBusy, setBusy] = useState(false);
  const question = useLossGuard(form, { ...props, isBusy });
  const { closed, asked, close, dismiss, keep } = useClosing(element, question);
  useLayoutEffect(() => element.current?.showModal(), []);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isBusy || onSubmit === undefined) return;
    const data = new FormData(event.currentTarget as HTMLFormElement);
    setBusy(true);
    setError("");
    keep();
    try {
      await onSubmit((name) => String(data.get(name) ?? ""), closed);
      close();
    } catch (failure) {
      if (closed.aborted) notice.set(`${title}: ${messageOf(failure)}`);
      setError(messageOf(failure));
      setBusy(false);
    }
  };
  return (
    <dialog ref={element} aria-labelledby={titleId} onCancel={dismiss} onClose={dismiss}>
      <form ref={form} onSubmit={submit} autocomplete="off" spellcheck={false}>
        <h2 id={titleId}>{title}</h2>
        {children}
        <div class="dialog-foot stack">
          {error && (
            <p class="error" role="alert">
              {error}
            </p>
          )}
          {asked ? (
            <LossQuestion question={asked} onKeep={keep} onLose={close} />
          ) : (
            <Buttons {...props} isBusy={isBusy} onClose={dismiss} />
          )}
        </div>
      </form>
      {onSubmit && <LoginAgain />}
    </dialog>
  );
}

function Buttons(
  props: Props & { readonly isBusy: boolean; readonly onClose: (event: Event) => void },
) {
  const { action, isDangerous = false, isDisabled = false, isBusy, onClose } = props;
  return (
    <div class="row end">
      <button type="button" autofocus={isDangerous} onClick={onClose}>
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
