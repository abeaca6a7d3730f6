/** The entry point of the dashboard's script. */
import { render } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { hasRight, KEY_RIGHTS } from "../../core/access/permit.ts";
import { ClusterView } from "./cluster/cluster-view.tsx";
import { loadCluster } from "./cluster/members.ts";
import { Header } from "./header.tsx";
import { KeysView } from "./keys/keys-view.tsx";
import { accessToken, statusOf } from "./kit/api.ts";
import { currentRoute } from "./kit/browser.ts";
import { loadCatalog } from "./kit/catalog.ts";
import { Dialogs, notice, openDialogs } from "./kit/dialog.tsx";
import { Login, tokenRefusal } from "./kit/login.tsx";
import { Failure } from "./kit/parts.tsx";
import { useResource } from "./kit/resource.ts";
import { useStore } from "./kit/store.ts";
import { POLL_MS, SLOW_POLL_MS } from "./model/limits.ts";
import { TokensView } from "./tokens/tokens-view.tsx";
import { UsageView } from "./usage/usage-view.tsx";

function Console() {
  const route = useStore(currentRoute);
  const cluster = useResource(loadCluster, POLL_MS);
  const { value: catalog, error, reload } = useResource(loadCatalog, SLOW_POLL_MS);
  const opensKeys =
    catalog === undefined || KEY_RIGHTS.some((right) => hasRight(catalog.permit, right));
  const view = route.view ?? (opensKeys ? "data" : "cluster");
  const refusal = [cluster.error, error].find((each) => statusOf(each) === 401);
  useLayoutEffect(() => tokenRefusal.set(refusal), [refusal]);
  const hasDialog = useStore(openDialogs).length > 0;
  const outage = statusOf(cluster.error) === 403 ? undefined : cluster.error;
  return (
    <>
      <Header route={{ ...route, view }} cluster={cluster} />
      <main>
        <Notice />
        {refusal === undefined && (
          <>
            <Failure error={outage ?? error} />
            {view === "data" && catalog && (
              <KeysView route={route} catalog={catalog} reloadCatalog={reload} />
            )}
            {view === "cluster" && <ClusterView cluster={cluster} />}
            {view === "usage" && catalog && <UsageView catalog={catalog} reloadCatalog={reload} />}
            {view === "tokens" && catalog && <TokensView namespaces={catalog.namespaces} />}
          </>
        )}
        {refusal !== undefined && !hasDialog && (
          <Login error={refusal}>
            This cluster requires one. Create it with <code>gyre token create</code>.
          </Login>
        )}
      </main>
    </>
  );
}

function Notice() {
  const text = useStore(notice);
  if (text === "") return null;
  return (
    <div id="notice" class="error row" role="alert">
      <span class="grow">{text}</span>
      <button type="button" onClick={() => notice.set("")}>
        Dismiss
      </button>
    </div>
  );
}

/** Another token starts afresh, so nothing that the old one has read or was refused stays on the page. */
function App() {
  return (
    <>
      <Console key={useStore(accessToken)} />
      <Dialogs />
    </>
  );
}

render(<App />, document.getElementById("app") as HTMLElement);
