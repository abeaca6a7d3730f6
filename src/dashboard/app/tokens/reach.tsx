import type { Api } from "../../../http/openapi/api.ts";
import { shortId } from "../model/format.ts";

const REASONS = [
  ["away", "Not in effect yet on these unreachable nodes"],
  ["openAnyway", "These nodes accept requests without a token"],
] as const;

/** The nodes on which a change of tokens is not in effect. */
type Unreached = Pick<Api<"RevokedToken">, (typeof REASONS)[number][0]>;

export function reachWarnings(unreached: Unreached) {
  return REASONS.filter(([field]) => unreached[field].length > 0).map(([field, text]) => (
    <p key={field} class="warning">
      {text}: {unreached[field].map(({ id, url }) => `${shortId(id)} ${url}`).join(", ")}
    </p>
  ));
}
