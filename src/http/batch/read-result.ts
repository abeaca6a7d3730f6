/** The fields that a batch and a list return for a value that they have read. */
import type { Read } from "../../service/outcomes.ts";
import type { Service } from "../../service/service.ts";
import {
  type FieldWriter,
  type Representations,
  servedContentType,
  siblingJson,
} from "../response/representation.ts";

interface Parts {
  readonly deps: { readonly service: Pick<Service, "openValue" | "contextAfter"> };
  readonly representations: Representations;
}

/**
 * Adds the only value or all siblings to the item, with the context. The caller adds a single value's metadata and
 * expiry. Fields are assigned one by one, because spreads took a tenth of a get's time.
 */
export function addRead(
  item: Record<string, unknown>,
  { deps: { service }, representations }: Parts,
  fields: FieldWriter,
  read: Read,
): void {
  const { chosen, liveSiblings } = read.found;
  const { kind } = read.target.entry;
  const [first] = chosen;
  if (first !== undefined && chosen.length === 1) {
    item["value"] = fields.bytes(service.openValue(read, first), first.valueBytes);
    item["contentType"] = servedContentType(first.contentType);
    item["etag"] = representations.valueTagOf(first, kind);
    if (kind === "atomic") item["revision"] = fields.integer(first.stamp);
  }
  const context = service.contextAfter(read);
  if (context !== null) item["context"] = context;
  item["siblingCount"] = liveSiblings;
  if (chosen.length > 1) {
    item["siblings"] = chosen.map((one) => siblingJson(one, service.openValue(read, one), fields));
  }
}
