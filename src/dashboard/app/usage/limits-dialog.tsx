import { sendJson } from "../kit/api.ts";
import type { Namespace } from "../kit/catalog.ts";
import { Dialog, type Fields } from "../kit/dialog.tsx";

interface Props {
  readonly namespace: Namespace;
  readonly onChanged: () => void;
}

const UNITS = { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 } as const;

/** The bytes of the largest unit in which the quota is a short, exact number. */
function unitOf(bytesMax: number | null): number {
  if (bytesMax === null) return UNITS.MiB;
  return (
    Object.values(UNITS).findLast((unit) => bytesMax >= unit && bytesMax % (unit / 4) === 0) ?? 1
  );
}

export function LimitsDialog({ namespace, onChanged }: Props) {
  const { name, bytesMax, requestsPerSecondPerNode: perSecond } = namespace;
  const unit = unitOf(bytesMax);
  const submit = async (field: Fields): Promise<void> => {
    const given = {
      bytesMax:
        field("quota") === "" ? null : Math.round(Number(field("quota")) * Number(field("unit"))),
      requestsPerSecondPerNode: field("rate") === "" ? null : Number(field("rate")),
      protected: field("protected") !== "",
      auditWrites: field("audit") !== "",
    };
    // Somebody else may have changed the others since this dialog was opened.
    const changed = Object.entries(given).filter(
      ([setting, value]) => value !== namespace[setting as keyof typeof given],
    );
    if (changed.length === 0) return;
    // The same PUT would create the namespace again if it has been deleted.
    await sendJson("GET", `/v1/namespaces/${name}`);
    await sendJson("PUT", `/v1/namespaces/${name}`, Object.fromEntries(changed)).finally(onChanged);
  };
  return (
    <Dialog title={`Limits of ${name}`} action="Save" guardsDraft onSubmit={submit}>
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
              defaultValue={bytesMax === null ? "" : String(bytesMax / unit)}
            />
          </label>
          <label>
            Unit
            <select name="unit">
              {Object.entries(UNITS).map(([text, bytes]) => (
                <option key={text} value={bytes} selected={bytes === unit}>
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
            defaultValue={String(perSecond ?? "")}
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
    </Dialog>
  );
}
