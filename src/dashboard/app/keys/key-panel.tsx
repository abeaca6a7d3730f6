/** The open key: its value or siblings, and what can be done with it. */

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { navigate } from "../kit/browser.ts";
import { openDialog, openDialogs } from "../kit/dialog.tsx";
import { CopyButton, Failure, Name } from "../kit/parts.tsx";
import { type Resource, useResource } from "../kit/resource.ts";
import { counted } from "../model/format.ts";
import { POLL_MS, SLOW_POLL_MS } from "../model/limits.ts";
import { hashOf } from "../model/route.ts";
import { Editor } from "./editor.tsx";
import { AddDialog, DeleteDialog, TakeDialog, TouchDialog } from "./key-dialogs.tsx";
import { Owners } from "./owners.tsx";
import type { Scope } from "./scope.ts";
import { CounterView, ValueView } from "./value-view.tsx";
import { readKey, type StoredKey } from "./values.ts";

/** Reads the key again when it changes or expires. */
function useStoredKey({ namespace, route, live, may }: Scope, name: string): Resource<StoredKey> {
  const isFollowed = may("list", route.prefix) && name.startsWith(route.prefix);
  const resource = useResource(
    (signal) => readKey(namespace.name, name, signal),
    isFollowed ? undefined : SLOW_POLL_MS,
  );
  const { value, reload } = resource;
  useLayoutEffect(() => {
    const stopListening = live.listen(name, reload);
    const timer = setInterval(() => {
      if (value?.siblings.some(({ expires }) => expires !== null && expires * 1000 < Date.now()))
        reload();
    }, POLL_MS);
    return () => {
      stopListening();
      clearInterval(timer);
    };
  }, [live, name, value, reload]);
  return resource;
}

export function KeyPanel({ scope, name }: { readonly scope: Scope; readonly name: string }) {
  const { value: stored, error } = useStoredKey(scope, name);
  const title = useRef<HTMLHeadingElement>(null);
  // In a narrow window the key replaces the list. A screen reader continues at the focus.
  useLayoutEffect(() => title.current?.focus(), []);
  const close = (): void => {
    const row =
      document.querySelector<HTMLElement>("#keys [aria-current=true]") ??
      document.getElementById("prefix");
    addEventListener("hashchange", () => requestAnimationFrame(() => row?.focus()), { once: true });
    navigate({ ...scope.route, key: undefined });
  };
  const link = new URL(hashOf({ namespace: scope.namespace.name, key: name }), location.href);
  return (
    <article
      class="stack"
      onKeyDown={(event) => event.key === "Escape" && openDialogs.value.length === 0 && close()}
    >
      <div class="key-head">
        <h2 ref={title} class="mono grow" tabIndex={-1}>
          <Name text={name} />
        </h2>
        <CopyButton label="Copy link" text={link.href} />
        <button type="button" onClick={close}>
          Close
        </button>
      </div>
      <Failure error={error} />
      {stored && <Actions scope={scope} stored={stored} />}
      {stored?.hasDeletedSiblings && stored.siblings.length > 0 && (
        <p class="warning">
          A concurrent write has deleted this key or has expired, so gets and lists may not find the
          key. Save or delete it to resolve the conflict.
        </p>
      )}
      {stored && <Contents scope={scope} stored={stored} />}
    </article>
  );
}

interface Props {
  readonly scope: Scope;
  readonly stored: StoredKey;
}

function Contents({ scope, stored }: Props) {
  const { siblings } = stored;
  const [first] = siblings;
  if (first === undefined) return <p class="empty">There is no value under this key.</p>;
  if (scope.namespace.kind === "counters") return <CounterView sibling={first} />;
  if (siblings.length === 1) return <ValueView stored={stored} sibling={first} />;
  return (
    <>
      <p class="warning">
        {counted(siblings.length, "concurrent write")} left siblings. Saving or deleting replaces
        all of them.
      </p>
      {siblings.map((sibling) => (
        <div key={sibling.dot} class="sibling stack">
          <ValueView stored={stored} sibling={sibling} />
          {scope.may("write", stored.name) && (
            <button
              type="button"
              class="keep"
              onClick={() => openDialog(<Editor scope={scope} stored={stored} sibling={sibling} />)}
            >
              Keep this one
            </button>
          )}
        </div>
      ))}
    </>
  );
}

function Actions(props: Props) {
  const { scope, stored } = props;
  const [showsOwners, setShowsOwners] = useState(false);
  const { kind } = scope.namespace;
  const exists = stored.siblings.length > 0;
  const actions = [
    [exists ? "Edit" : "Put a value", Editor, kind !== "counters"],
    ["Add", AddDialog, kind !== "plain"],
    ["Touch", TouchDialog, kind === "atomic" && exists],
    ["Take", TakeDialog, kind === "atomic" && exists],
    ["Delete", DeleteDialog, exists],
  ] as const;
  const offered = actions.filter(([, , applies]) => applies && scope.may("write", stored.name));
  return (
    <>
      <div id="actions" class="row">
        {offered.map(([label, Form]) => (
          <button key={label} type="button" onClick={() => openDialog(<Form {...props} />)}>
            {label}
          </button>
        ))}
        <button
          type="button"
          aria-expanded={showsOwners}
          onClick={() => setShowsOwners(!showsOwners)}
        >
          Where does it live?
        </button>
      </div>
      {showsOwners && <Owners namespace={scope.namespace.name} name={stored.name} />}
    </>
  );
}
