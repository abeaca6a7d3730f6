/** Keeps a dialog from being closed by accident while it has a draft, or the only copy of something. */
import type { RefObject } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";

export interface Question {
  readonly text: string;
  /** The labels of the two answers. */
  readonly lose: string;
  readonly keep: string;
}

interface Stakes {
  readonly guardsDraft?: boolean;
  readonly onlyCopyOf?: string;
  readonly isBusy: boolean;
}

const CLOSING = { lose: "Close anyway", keep: "Keep it open" } as const;

function contentOf(form: HTMLFormElement | null): string {
  const fields = [...new FormData(form ?? undefined)];
  return JSON.stringify(fields, (_, value) => (value instanceof File ? value.name : value));
}

function questionOf({ onlyCopyOf, isBusy }: Stakes, hasDraft: boolean): Question | null {
  if (onlyCopyOf !== undefined)
    return { text: `Have you saved ${onlyCopyOf}? It cannot be shown again.`, ...CLOSING };
  if (!hasDraft) return null;
  if (isBusy) return { text: "Still sending. If that fails, your input is lost.", ...CLOSING };
  return { text: "Discard your changes?", lose: "Discard", keep: "Keep editing" };
}

/**
 * Returns a function that tells what to ask before the dialog closes, or null if nothing would be lost. The browser
 * then asks before it leaves the page. It also does during a request, whose response may be the only copy.
 */
export function useLossGuard(
  form: RefObject<HTMLFormElement | null>,
  stakes: Stakes,
): () => Question | null {
  const initial = useRef("");
  const question = (): Question | null =>
    questionOf(stakes, stakes.guardsDraft === true && contentOf(form.current) !== initial.current);
  useLayoutEffect(() => {
    initial.current = contentOf(form.current);
  }, [form]);
  useLayoutEffect(() => {
    const onUnload = (event: Event): void => {
      if (stakes.isBusy || question() !== null) event.preventDefault();
    };
    addEventListener("beforeunload", onUnload);
    return () => removeEventListener("beforeunload", onUnload);
  });
  return question;
}

export function LossQuestion(props: {
  readonly question: Question;
  readonly onKeep: () => void;
  readonly onLose: () => void;
}) {
  const { text, lose, keep } = props.question;
  const safe = useRef<HTMLButtonElement>(null);
  useLayoutEffect(() => safe.current?.focus(), []);
  return (
    <div id="discard" class="row end caution" role="alert">
      <b>{text}</b>
      <button type="button" onClick={props.onLose}>
        {lose}
      </button>
      <button ref={safe} type="button" class="main" onClick={props.onKeep}>
        {keep}
      </button>
    </div>
  );
}
