/** Binds grants to the namespaces of this cluster, and unbinds them for a backup (docs/internals/grants.md). */
import { ALL_NAMESPACES, type Grant } from "../../core/access/permit.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { hasEnded } from "../../core/layout/deletions.ts";
import { hasClusterVersion } from "../members/new-features.ts";
import { decodeContent, encodeContent, type TokenRow } from "./token-row.ts";

/** Binds each grant to the namespace that has its name, or else to the next one that gets it. */
export function boundGrants(layout: ActiveLayout | undefined, grants: readonly Grant[]): Grant[] {
  // A node of the previous release would refuse the whole token for a fourth field in one grant.
  if (layout === undefined || !hasClusterVersion({ layout: () => layout }, 9))
    return grants.filter(({ isVoid }) => isVoid !== true).map(withoutBinding);
  return grants.map((grant) => {
    const { namespace, isVoid } = grant;
    if (namespace === null || namespace === ALL_NAMESPACES || isVoid === true) return grant;
    const firstId = layout.namespaceByName(namespace)?.id ?? layout.document.nextNamespaceId;
    return { ...grant, firstId };
  });
}

/** For a token of a backup that this cluster does not have. REQUIRES: `isSoundRow`. */
export function boundRow(layout: ActiveLayout | undefined, row: TokenRow): TokenRow {
  return withGrants(row, (grants) => boundGrants(layout, grants));
}

/** Ids mean nothing in another cluster, so a backup says only whether a grant has ended. REQUIRES: `isSoundRow`. */
export function unboundRow(layout: ActiveLayout | undefined, row: TokenRow): TokenRow {
  return withGrants(row, (grants) =>
    grants.map((grant) =>
      hasEnded(layout?.document ?? {}, grant)
        ? { ...withoutBinding(grant), isVoid: true }
        : withoutBinding(grant),
    ),
  );
}

function withoutBinding({ allow, namespace, prefix }: Grant): Grant {
  return { allow, namespace, prefix };
}

/** A body that this version does not understand stays as it is. */
function withGrants(row: TokenRow, change: (grants: readonly Grant[]) => Grant[]): TokenRow {
  const content = decodeContent(row.body);
  if (content.grants === null) return row;
  return { ...row, body: encodeContent({ ...content, grants: change(content.grants) }) };
}
