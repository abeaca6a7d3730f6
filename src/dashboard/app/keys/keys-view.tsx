import { useLayoutEffect, useMemo } from "preact/hooks";
import { mayEnter, mayUseKey, type Permit } from "../../../core/access/permit.ts";
import type { Catalog, Namespace } from "../kit/catalog.ts";
import { DELIMITERS, type Route } from "../model/route.ts";
import { KeyList } from "./key-list.tsx";
import { KeyPanel } from "./key-panel.tsx";
import { LiveKeys } from "./live-keys.ts";
import type { Scope } from "./scope.ts";
import { listablePrefixes, Toolbar } from "./toolbar.tsx";

interface Props {
  readonly route: Route;
  readonly catalog: Catalog;
  readonly reloadCatalog: () => void;
}

export function KeysView(props: Props) {
  const {
    route,
    catalog: { namespaces, permit },
  } = props;
  const open = namespaces.filter(({ name }) => mayEnter(permit, name));
  const namespace =
    route.namespace === undefined
      ? (open.find(({ name }) => mayEnter(permit, name, ["list"])) ?? open[0])
      : open.find(({ name }) => name === route.namespace);
  if (namespace !== undefined)
    return <Browser {...props} catalog={{ namespaces: open, permit }} namespace={namespace} />;
  if (open.length === 0) return <p class="card empty">This token opens no namespace.</p>;
  return (
    <p class="card empty">
      The namespace “{route.namespace}” does not exist, or this token does not open it.{" "}
      <a href="#/data">Show the others</a>
    </p>
  );
}

/** A token that is limited to prefixes starts on one of them, preferably that of the linked key. */
function firstPrefix(permit: Permit, namespace: string, key = ""): string {
  const prefixes = listablePrefixes(permit, namespace);
  return prefixes.find((prefix) => key.startsWith(prefix)) ?? prefixes[0] ?? "";
}

function Browser({
  route,
  catalog,
  reloadCatalog,
  namespace,
}: Props & { readonly namespace: Namespace }) {
  const { id, name } = namespace;
  const { key, split = DELIMITERS[0], prefix = firstPrefix(catalog.permit, name, key) } = route;
  const may: Scope["may"] = (right, text) => mayUseKey(catalog.permit, right, name, text);
  const mayList = may("list", prefix);
  const live = useMemo(
    () => new LiveKeys(namespace, prefix, split),
    [id, name, prefix, split, mayList],
  );
  useLayoutEffect(() => {
    if (mayList) live.start();
    else live.stop();
    return () => live.stop();
  }, [live, mayList]);
  useLayoutEffect(() => {
    if (key === undefined) return;
    live.tree.reveal(key);
    void live.tree.refresh();
  }, [live, key]);
  const scope = { namespace, route: { namespace: name, prefix, split, key }, live, may };
  return (
    <div id="data" class={key === undefined ? "" : "has-key"}>
      <Toolbar scope={scope} catalog={catalog} reloadCatalog={reloadCatalog} />
      <section id="keys" class="card" aria-label="Keys">
        {mayList ? (
          <KeyList key={`${id} ${split} ${prefix}`} scope={scope} />
        ) : (
          <p class="empty">
            This token may not list these keys. To open one, enter its whole name.
          </p>
        )}
      </section>
      <section id="detail" class="card" aria-label="The chosen key">
        {key === undefined ? (
          <p class="empty">Choose a key to see its value, its siblings and where it lives.</p>
        ) : (
          <KeyPanel key={`${id} ${key}`} scope={scope} name={key} />
        )}
      </section>
    </div>
  );
}
