import { useState } from "preact/hooks";
import { getJson, sendJson } from "../kit/api.ts";
import type { Namespace } from "../kit/catalog.ts";
import { Dialog, type Fields } from "../kit/dialog.tsx";
import { Consent, Facts, useReveal } from "../kit/parts.tsx";
import { bytes, number } from "../model/format.ts";
import { amountOf, bytesOf, UNITS } from "../model/quota.ts";

interface Props {
  readonly namespace: Namespace;
  readonly onChanged: () => void;
}

const LABELS = {
  bytesMax: "quota",
  requestsPerSecondPerNode: "requests per second and node",
  protected: "protected from deletion",
  auditWrites: "log of writes",
} as const;

type Setting = keyof typeof LABELS;
type Limits = Pick<Namespace, Setting>;

const SETTINGS = Object.keys(LABELS) as readonly Setting[];

function limitsOf(field: Fields): Limits {
  const quota = { text: field("quota"), unit: Number(field("unit")) };
  return {
    bytesMax: quota.text === "" ? null : bytesOf(quota),
    requestsPerSecondPerNode: field("rate") === "" ? null : Number(field("rate")),
    protected: field("protected") !== "",
    auditWrites: field("audit") !== "",
  };
}

function settingText(limits: Limits, setting: Setting): string {
  const value = limits[setting];
  if (value === null) return "none";
  if (typeof value === "boolean") return value ? "on" : "off";
  return setting === "bytesMax" ? bytes(value) : number(value);
}

/** The settings that both the user and somebody else have changed. */
interface Clash {
  readonly current: Limits;
  readonly settings: readonly Setting[];
}

export function LimitsDialog({ namespace, onChanged }: Props) {
  const target = `/v1/namespaces/${namespace.name}`;
  const [clash, setClash] = useState<Clash | null>(null);
  const [accepted, accept] = useState<Limits>(namespace);
  const submit = async (field: Fields): Promise<void> => {
    const given = limitsOf(field);
    // Somebody else may have changed the others since this dialog was opened.
    const changed = SETTINGS.filter((setting) => given[setting] !== namespace[setting]);
    if (changed.length === 0) return;
    // This also fails for a deleted namespace, which the PUT would create again.
    const current = await getJson<Namespace>(target, new AbortController().signal);
    const settings = changed.filter(
      (each) => current[each] !== namespace[each] && current[each] !== given[each],
    );
    if (settings.some((setting) => current[setting] !== accepted[setting])) {
      setClash({ current, settings });
      throw new Error("Not saved: the limits have changed. Review them first.");
    }
    const patch = Object.fromEntries(changed.map((setting) => [setting, given[setting]]));
    await sendJson("PUT", target, patch).finally(onChanged);
  };
  return (
    <Dialog title={`Limits of ${namespace.name}`} action="Save" guardsDraft onSubmit={submit}>
      <LimitFields namespace={namespace} />
      {clash && (
        <ClashBox
          {...clash}
          isGiven={accepted === clash.current}
          onChange={(isGiven) => accept(isGiven ? clash.current : namespace)}
        />
      )}
    </Dialog>
  );
}

function ClashBox({
  current,
  settings,
  ...consent
}: Clash & { readonly isGiven: boolean; readonly onChange: (isGiven: boolean) => void }) {
  const rows = settings.map((setting) => [LABELS[setting], settingText(current, setting)]);
  return (
    <div id="conflict" ref={useReveal()} class="warning stack">
      <b role="alert">Somebody else has set this meanwhile:</b>
      <Facts rows={Object.fromEntries(rows)} />
      <Consent {...consent}>Replace this when I save</Consent>
    </div>
  );
}

function LimitFields({ namespace }: Pick<Props, "namespace">) {
  const quota = amountOf(namespace.bytesMax);
  return (
    <>
      <div class="columns">
        <div class="amount">
          <label>
            Quota
            <input
              name="quota"
              type="number"
              min="0"
              step="any"
              placeholder="none"
              defaultValue={quota.text}
            />
          </label>
          <label>
            Unit
            <select name="unit">
              {Object.entries(UNITS).map(([text, unit]) => (
                <option key={text} value={unit} selected={unit === quota.unit}>
                  {text}
                </option>
              ))}
            </select>
          </label>
        </div>
        <label>
          Requests per second and node
          <input
            name="rate"
            type="number"
            min="1"
            placeholder="none"
            defaultValue={String(namespace.requestsPerSecondPerNode ?? "")}
          />
        </label>
      </div>
      <fieldset class="row">
        <legend>Safeguards</legend>
        <label>
          <input type="checkbox" name="protected" defaultChecked={namespace.protected} />
          protect it from deletion
        </label>
        <label>
          <input type="checkbox" name="audit" defaultChecked={namespace.auditWrites} />
          log the key of each write
        </label>
      </fieldset>
      <p class="soft small">Keys can be secrets. Those who read the log will see them.</p>
    </>
  );
}
