/** Delete, add, touch and take. */
import { useState } from "preact/hooks";
import { codeOf, request } from "../kit/api.ts";
import { navigate } from "../kit/browser.ts";
import { Dialog, type Fields, openDialog } from "../kit/dialog.tsx";
import { Name } from "../kit/parts.tsx";
import type { Scope } from "./scope.ts";
import { ValueView } from "./value-view.tsx";
import { headersOfSeen, keyTarget, type StoredKey, siblingOf } from "./values.ts";

interface Props {
  readonly scope: Scope;
  readonly stored: StoredKey;
}

function changeSeen({ scope, stored }: Props, method: string, options = "") {
  return request(stored.target + options, { method, headers: headersOfSeen(stored) }).finally(
    scope.live.reload,
  );
}

export function DeleteDialog(props: Props) {
  const submit = async (): Promise<void> => {
    await changeSeen(props, "DELETE");
  };
  return (
    <Dialog title="Delete the key" action="Delete" isDangerous onSubmit={submit}>
      <p>
        Delete “<Name text={props.stored.name} />” from every region?
      </p>
    </Dialog>
  );
}

export function TouchDialog(props: Props) {
  const submit = async (field: Fields): Promise<void> => {
    await changeSeen(props, "POST", `&touch=true&ttl=${encodeURIComponent(field("ttl").trim())}`);
  };
  return (
    <Dialog title="Set the expiry" action="Touch" onSubmit={submit}>
      <label>
        Seconds to live, 0 for never
        <input name="ttl" inputMode="decimal" required />
      </label>
    </Dialog>
  );
}

export function TakeDialog(props: Props) {
  const submit = async (): Promise<void> => {
    const { headers, body } = await changeSeen(props, "POST", "&take=true");
    openDialog(
      <Dialog title="The value that you took">
        <ValueView stored={props.stored} sibling={siblingOf(headers, body)} />
      </Dialog>,
    );
  };
  return (
    <Dialog title="Take the value" action="Take" isDangerous onSubmit={submit}>
      <p>
        Read “<Name text={props.stored.name} />” and delete it in one step?
      </p>
    </Dialog>
  );
}

const randomId = () => crypto.getRandomValues(new Uint32Array(3)).join("-");

export function AddDialog({ scope, stored }: Pick<Props, "scope"> & Partial<Props>) {
  const [id, setId] = useState(randomId);
  const submit = async (field: Fields, closed: AbortSignal): Promise<void> => {
    const { namespace, live, route } = scope;
    const key = stored?.name ?? field("key");
    const amount = Number(field("amount"));
    // Submitting again after a lost response then adds once. Counters refuse the header.
    const headers = namespace.kind === "atomic" ? { "idempotency-key": `${id}-${amount}` } : {};
    try {
      await request(`${keyTarget(namespace.name, key)}&add=${amount}`, { method: "POST", headers });
    } catch (error) {
      // Nothing was added. Under the same id, the node would repeat this refusal even after the value has changed.
      if (codeOf(error) === "not_a_number") setId(randomId());
      throw error;
    } finally {
      live.reload();
    }
    if (!closed.aborted && stored === undefined) navigate({ ...route, key });
  };
  return (
    <Dialog title="Add a number" action="Add" onSubmit={submit}>
      {stored === undefined && (
        <label>
          Key
          <input name="key" class="mono" defaultValue={scope.route.prefix} required />
        </label>
      )}
      <label>
        A whole number, which may be negative
        <input name="amount" type="number" defaultValue="1" required />
      </label>
    </Dialog>
  );
}
