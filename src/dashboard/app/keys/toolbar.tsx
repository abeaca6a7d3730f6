import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { hasRight, mayEnter, mayUseKey, type Permit } from "../../../core/access/permit.ts";
import { navigate } from "../kit/browser.ts";
import type { Catalog, Namespace } from "../kit/catalog.ts";
import { openDialog } from "../kit/dialog.tsx";
import { Name } from "../kit/parts.tsx";
import { number } from "../model/format.ts";
import { DELIMITERS, hashOf } from "../model/route.ts";
import { Editor } from "./editor.tsx";
import { AddDialog } from "./key-dialogs.tsx";
import { NewNamespace } from "./new-namespace.tsx";
import type { Scope } from "./scope.ts";

/** Empty if the token may list the whole namespace, or nothing of it. */
export function listablePrefixes(permit: Permit, namespace: string): string[] {
  const mayList = (prefix: string) => mayUseKey(permit, "list", namespace, prefix);
  return mayList("")
    ? []
    : [...new Set(permit.grants?.map(({ prefix }) => prefix))].filter(mayList).sort();
}

function labelOf(namespace: Namespace): string {
  const { name, kind, windowSeconds, partitionKey, restoring } = namespace;
  const window = windowSeconds === undefined ? "" : `, ${number(windowSeconds)} s`;
  const notes = [
    ...(restoring === true ? ["closed for a restore"] : []),
    ...(kind === "plain" ? [] : [`${kind}${window}`]),
    ...(partitionKey === undefined
      ? []
      : [`partition key "${partitionKey.delimiter}", depth ${partitionKey.depth}`]),
  ];
  return notes.length === 0 ? name : `${name} (${notes.join("; ")})`;
}

interface Props {
  readonly scope: Scope;
  readonly catalog: Catalog;
  readonly reloadCatalog: () => void;
}

export function Toolbar({ scope, catalog: { namespaces, permit }, reloadCatalog }: Props) {
  const { route, namespace } = scope;
  const prefixes = listablePrefixes(permit, namespace.name);
  const NewKey = namespace.kind === "counters" ? AddDialog : Editor;
  // A new namespace opens once the catalog has it. Until then it would be reported as missing.
  const [created, setCreated] = useState("");
  useLayoutEffect(() => {
    if (!namespaces.some(({ name }) => name === created)) return;
    setCreated("");
    navigate({ namespace: created });
  }, [namespaces, created]);
  return (
    <div class="toolbar row">
      <select
        id="namespace"
        aria-label="Namespace"
        value={namespace.name}
        onChange={(event) => navigate({ namespace: event.currentTarget.value, split: route.split })}
      >
        {namespaces.map((each) => (
          <option key={each.name} value={each.name}>
            {labelOf(each)}
          </option>
        ))}
      </select>
      <Search scope={scope} />
      <select
        id="split"
        aria-label="Delimiter"
        value={route.split}
        onChange={(event) => navigate({ ...route, split: event.currentTarget.value })}
      >
        {DELIMITERS.map((each) => (
          <option key={each} value={each}>
            {each === "" ? "Flat list" : `Split at ${[...each].join(" and ")}`}
          </option>
        ))}
      </select>
      {hasRight(permit, "admin") && (
        <button
          type="button"
          onClick={() => openDialog(<NewNamespace reload={reloadCatalog} onCreated={setCreated} />)}
        >
          New namespace
        </button>
      )}
      {mayEnter(permit, namespace.name, ["write"]) && (
        <button type="button" class="main" onClick={() => openDialog(<NewKey scope={scope} />)}>
          New key
        </button>
      )}
      {prefixes.length > 0 && (
        <p id="prefixes" class="row soft">
          This token may list{" "}
          {prefixes.map((prefix) => (
            <a key={prefix} class="mono" href={hashOf({ ...route, prefix, key: undefined })}>
              <Name text={prefix} />
            </a>
          ))}
        </p>
      )}
    </div>
  );
}

function Search({ scope: { route, live, may } }: { readonly scope: Scope }) {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (input.current) input.current.value = route.prefix;
  }, [route.namespace, route.prefix]);
  useLayoutEffect(() => {
    const focus = (event: KeyboardEvent): void => {
      if (event.key !== "/" || (event.target as Element).closest("[type=search], select, dialog"))
        return;
      event.preventDefault();
      input.current?.focus();
    };
    addEventListener("keydown", focus);
    return () => removeEventListener("keydown", focus);
  }, []);
  const submit = (event: Event): void => {
    event.preventDefault();
    const text = input.current?.value ?? "";
    if (text === route.prefix) live.reload();
    else if (text === "" || may("list", text)) navigate({ ...route, prefix: text, key: undefined });
    else navigate({ ...route, key: text });
  };
  return (
    <form id="find" onSubmit={submit}>
      <input
        id="prefix"
        ref={input}
        type="search"
        class="mono"
        placeholder="Key or prefix ( / )"
        aria-label="Key or prefix"
        autocomplete="off"
        spellcheck={false}
      />
      <button type="submit">Find</button>
    </form>
  );
}
