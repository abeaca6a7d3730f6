import { useState } from "preact/hooks";
import { ALL_NAMESPACES, CLUSTER_RIGHTS, KEY_RIGHTS } from "../../../core/access/permit.ts";
import { isPartialPrefix } from "../../../core/base/partial-prefix.ts";
import type { Api } from "../../../http/openapi/api.ts";
import { sendJson } from "../kit/api.ts";
import type { GrantJson, Namespace } from "../kit/catalog.ts";
import { Dialog, type Fields, openDialog } from "../kit/dialog.tsx";
import { CopyButton } from "../kit/parts.tsx";
import { reachWarnings } from "./reach.tsx";

interface Props {
  readonly namespaces: readonly Namespace[];
  readonly reload: () => void;
}

function grantsOf(field: Fields, rows: readonly number[]): GrantJson[] {
  const ofKeys = rows.map((row) => ({
    allow: KEY_RIGHTS.filter((right) => field(`${right}${row}`)),
    namespace: field(`namespace${row}`),
    prefix: field(`prefix${row}`),
  }));
  if (ofKeys.some(({ allow, prefix }) => allow.length === 0 && prefix !== ""))
    throw new Error("Choose read, list or write for each prefix.");
  const partial = ofKeys.find(({ prefix }) => isPartialPrefix(prefix))?.prefix;
  if (partial !== undefined && !field("allowPartialPrefix"))
    throw new Error(
      `The prefix ${partial} would also open the key ${partial}2. End it with your keys' separator, or allow partial prefixes.`,
    );
  const grants = [
    ...ofKeys.map(({ prefix, ...grant }) => (prefix === "" ? grant : { ...grant, prefix })),
    { allow: CLUSTER_RIGHTS.filter(field) },
  ].filter(({ allow }) => allow.length > 0);
  if (grants.length === 0) throw new Error("Choose at least one permission.");
  return grants;
}

export function NewToken({ namespaces, reload }: Props) {
  const [rows, setRows] = useState([0]);
  const submit = async (field: Fields): Promise<void> => {
    const days = Number(field("days"));
    const expires = days === 0 ? null : Math.ceil(Date.now() / 1000 + days * 86_400);
    const body = {
      name: field("name"),
      grants: grantsOf(field, rows),
      expires,
      ...(field("allowPartialPrefix") !== "" && { allowPartialPrefix: true }),
    };
    const created = await sendJson<Api<"CreatedToken">>("POST", "/v1/tokens", body).finally(reload);
    openDialog(
      <Dialog title="The new token" onlyCopyOf="the token">
        <p>Copy it now. The cluster keeps only its hash, so it cannot be shown again.</p>
        <code id="secret" class="sample">
          {created.token}
        </code>
        <CopyButton label="Copy the token" text={created.token} />
        {reachWarnings(created)}
      </Dialog>,
    );
  };
  return (
    <Dialog title="New token" action="Create" guardsDraft onSubmit={submit}>
      <div class="columns">
        <label>
          Name
          <input name="name" autocomplete="off" />
        </label>
        <label>
          Days until it expires, 0 for never
          <input name="days" type="number" min="0" step="any" placeholder="never" />
        </label>
      </div>
      {rows.map((row) => (
        <KeyGrant key={row} row={row} namespaces={namespaces} />
      ))}
      <button type="button" onClick={() => setRows([...rows, rows.length])}>
        Add a namespace or prefix
      </button>
      <div class="row">
        <label>
          <input type="checkbox" name="allowPartialPrefix" />
          Allow partial prefixes, although user:4 also opens user:42
        </label>
      </div>
      <fieldset class="row">
        <legend>Whole cluster</legend>
        <label>
          <input type="checkbox" name="metrics" />
          metrics
        </label>
        <label>
          <input type="checkbox" name="backup" />
          backup, which reads all data
        </label>
        <label>
          <input type="checkbox" name="admin" />
          admin, which allows everything
        </label>
      </fieldset>
    </Dialog>
  );
}

function KeyGrant({ row, namespaces }: Pick<Props, "namespaces"> & { readonly row: number }) {
  return (
    <fieldset class="columns">
      <legend>Keys</legend>
      <label>
        Namespace
        <select name={`namespace${row}`}>
          {namespaces.map(({ name }) => (
            <option key={name}>{name}</option>
          ))}
          <option value={ALL_NAMESPACES}>all namespaces</option>
        </select>
      </label>
      <label>
        Prefix
        <input name={`prefix${row}`} class="mono" placeholder="all keys" />
      </label>
      <div class="row">
        {KEY_RIGHTS.map((right) => (
          <label key={right}>
            <input type="checkbox" name={`${right}${row}`} />
            {right}
          </label>
        ))}
      </div>
    </fieldset>
  );
}
