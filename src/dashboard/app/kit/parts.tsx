/** Small components that all views use. */
import { type ComponentChildren, Fragment, type RefObject } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { dateTime, relative } from "../model/format.ts";
import { isTransient, messageOf } from "./api.ts";
import { Store, useStore } from "./store.ts";

/** Leading and trailing white space, control and bidirectional characters. */
const INVISIBLE = /([\p{C}\p{Zl}\p{Zp}]|^\s+|\s+$)/u;
const escaped = (char: string) =>
  char === " " ? "␣" : `\\u{${char.codePointAt(0)?.toString(16)}}`;

/** A user's text, with its invisible parts made visible. */
export function Name({ text }: { readonly text: string }) {
  const parts = text.split(INVISIBLE);
  return (
    <bdi class="exact">
      {parts.map((part, index) =>
        index % 2 === 0 ? (
          part
        ) : (
          <span key={index} class="hidden-text">
            {[...part].map(escaped).join("")}
          </span>
        ),
      )}
    </bdi>
  );
}

const ticks = new Store(0);
setInterval(() => ticks.set(ticks.value + 1), 1000);

export function Time({ seconds }: { readonly seconds: number }) {
  useStore(ticks);
  return <time title={dateTime(seconds)}>{relative(seconds, Date.now())}</time>;
}

/** Leaves out the rows without a value. */
export function Facts({ rows }: { readonly rows: Readonly<Record<string, ComponentChildren>> }) {
  const shown = Object.entries(rows).filter(([, value]) => value);
  return (
    <dl class="facts">
      {shown.map(([name, value]) => (
        <Fragment key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </Fragment>
      ))}
    </dl>
  );
}

export function Table(props: {
  readonly id: string;
  readonly columns: readonly ComponentChildren[];
  readonly children: ComponentChildren;
}) {
  return (
    <div class="scrolls">
      <table id={props.id}>
        <thead>
          <tr>
            {props.columns.map((head, index) => (
              <th key={index}>{head}</th>
            ))}
          </tr>
        </thead>
        <tbody>{props.children}</tbody>
      </table>
    </div>
  );
}

/** A box to tick before something is replaced. It has no name, so it is no part of a draft. */
export function Consent(props: {
  readonly isGiven: boolean;
  readonly onChange: (isGiven: boolean) => void;
  readonly children: ComponentChildren;
}) {
  return (
    <label class="consent">
      <input
        type="checkbox"
        checked={props.isGiven}
        onChange={(event) => props.onChange(event.currentTarget.checked)}
      />
      {props.children}
    </label>
  );
}

/** Scrolls an element into view when it appears. It leaves the focus alone, because the user may be typing. */
export function useReveal(): RefObject<HTMLDivElement | null> {
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => element.current?.scrollIntoView({ block: "nearest" }), []);
  return element;
}

/** The error of a read, if there is one. */
export function Failure({ error }: { readonly error: unknown }) {
  if (error === undefined) return null;
  return (
    <p class="error" role="alert">
      {messageOf(error)}
      {isTransient(error) && ". Trying again."}
    </p>
  );
}

/** Absent where the browser offers no clipboard: over plain HTTP to another machine. */
export function CopyButton({ label, text }: { readonly label: string; readonly text: string }) {
  const [outcome, setOutcome] = useState("");
  if (!isSecureContext) return null;
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => setOutcome("Copied"),
      () => setOutcome("Cannot copy"),
    );
  return (
    <button type="button" onClick={copy} onBlur={() => setOutcome("")}>
      {outcome || label}
    </button>
  );
}
