/** Delete, add, touch and take. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { codeOf, request } from "../kit/api.ts";
import { navigate } from "../kit/browser.ts";
import { Dialog, type Fields, openDialog } from "../kit/dialog.tsx";
import { Name } from "../kit/parts.tsx";
import { KeyChange } from "./key-change.tsx";
import { useKeyGuard } from "./key-guard.ts";
import type { Scope } from "./scope.ts";
import { BriefValues, isShownWhole, ValueView } from "./value-view.tsx";
import { isSameVersion, keyTarget, type StoredKey, siblingOf, writeTarget } from "./values.ts";

interface Props {
  readonly scope: Scope;
  readonly stored: StoredKey;
}

type Send = (method: string, options?: string) => ReturnType<typeof request>;

interface ActionProps extends Props {
  readonly title: string;
  readonly action: string;
  /** Begins the error if the key has changed. */
  readonly refusal: string;
  /** Whether the action removes the value. */
  readonly isDangerous?: boolean;
  readonly onSubmit: (send: Send, field: Fields) => Promise<unknown>;
  readonly children: ComponentChildren;
}

/** Shows the key, and acts only on the version that it shows. */
function ActionDialog({ scope, stored, refusal, onSubmit, children, ...dialog }: ActionProps) {
  const guard = useKeyGuard(scope, stored);
  const { action, isDangerous } = dialog;
  const isGone = guard.latest.siblings.length === 0;
  const send: Send = (method, options = "") =>
    guard.write(refusal, (headers) => request(writeTarget(stored) + options, { method, headers }));
  const submit = async (field: Fields): Promise<void> => {
    await onSubmit(send, field);
  };
  return (
    <Dialog {...dialog} isDisabled={isGone} guardsDraft onSubmit={submit}>
      {children}
      {/* If the response to a take was lost, this is the last copy. */}
      {(isGone || isSameVersion(guard.latest, stored)) && (
        <>
          <BriefValues scope={scope} stored={stored} />
          {isDangerous && !isGone && !stored.siblings.every(isShownWhole) && (
            <p id="unseen" class="warning">
              This also deletes the end of the value, which is not shown. Download it to see all.
            </p>
          )}
        </>
      )}
      <KeyChange
        scope={scope}
        guard={guard}
        consent={`${action} this version`}
        consentToAny={`${action} it even if it changes again`}
      />
    </Dialog>
  );
}

export function DeleteDialog(props: Props) {
  return (
    <ActionDialog
      {...props}
      title="Delete the key"
      action="Delete"
      refusal="Not deleted"
      isDangerous
      onSubmit={(send) => send("DELETE")}
    >
      <p>
        Delete “<Name text={props.stored.name} />” from every region?
      </p>
    </ActionDialog>
  );
}

export function TouchDialog(props: Props) {
  const submit = (send: Send, field: Fields) =>
    send("POST", `&touch=true&ttl=${encodeURIComponent(field("ttl").trim())}`);
  return (
    <ActionDialog
      {...props}
      title="Set the expiry"
      action="Touch"
      refusal="Not touched"
      onSubmit={submit}
    >
      <label>
        Seconds to live, 0 for never
        <input name="ttl" inputMode="decimal" required />
      </label>
    </ActionDialog>
  );
}

export function TakeDialog(props: Props) {
  const submit = async (send: Send): Promise<void> => {
    const { headers, body } = await send("POST", "&take=true");
    openDialog(
      <Dialog title="The value that you took" onlyCopyOf="the value">
        <ValueView stored={props.stored} sibling={siblingOf(headers, body)} />
      </Dialog>,
    );
  };
  return (
    <ActionDialog
      {...props}
      title="Take the value"
      action="Take"
      refusal="Not taken"
      isDangerous
      onSubmit={submit}
    >
      <p>
        Read “<Name text={props.stored.name} />” and delete it in one step?
      </p>
    </ActionDialog>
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
    <Dialog title="Add a number" action="Add" guardsDraft onSubmit={submit}>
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
