/** Shows what somebody else has made of a key while a dialog is open, and asks whether to go on. */
import { useMemo } from "preact/hooks";
import { Consent, Facts, useReveal } from "../kit/parts.tsx";
import { differenceOf } from "../model/difference.ts";
import { bytes } from "../model/format.ts";
import { FETCHED_BYTES_MAX } from "../model/limits.ts";
import type { KeyGuard } from "./key-guard.ts";
import type { Scope } from "./scope.ts";
import { BriefValues, Expiry, isShownWhole } from "./value-view.tsx";
import { isSameVersion, type Sibling, textOf } from "./values.ts";

interface Props {
  readonly scope: Scope;
  readonly guard: KeyGuard;
  /** What the user agrees to, such as "Delete this version". */
  readonly consent: string;
  /** The same if the key has no value. Without it, there is nothing left to do then. */
  readonly consentIfGone?: string;
  /** Offered once the key has changed again after the user agreed. */
  readonly consentToAny?: string;
}

export function KeyChange(props: Props) {
  const { latest, opened, accepted } = props.guard;
  return isSameVersion(latest, opened) && isSameVersion(accepted, opened) ? null : (
    <ChangeBox {...props} />
  );
}

function headline({ opened, latest }: KeyGuard): string {
  if (latest.siblings.length === 0) return "This key has been deleted or has expired meanwhile.";
  if (opened.siblings.length === 0) return "This key already has a value.";
  if (latest.hasDeletedSiblings && !opened.hasDeletedSiblings)
    return "This key has changed meanwhile, and a concurrent write has deleted it or has expired.";
  return "This key has changed meanwhile.";
}

function ChangeBox({ scope, guard, consent, consentIfGone, consentToAny }: Props) {
  const { opened, latest, accepted, acceptsAny } = guard;
  const isAccepted = isSameVersion(latest, accepted);
  const isOvertaken = !isAccepted && !isSameVersion(accepted, opened);
  const [before, after] = [opened, latest].map(({ siblings }) =>
    siblings.length === 1 ? siblings[0] : undefined,
  );
  const isGone = latest.siblings.length === 0;
  const unseen = latest.siblings.every(isShownWhole) ? "" : ", including the end that is not shown";
  const label = isGone ? consentIfGone : consent + unseen;
  return (
    <div id="conflict" ref={useReveal()} class="warning stack">
      <b role="alert">{headline(guard)}</b>
      {before && after && <Differences before={before} after={after} />}
      {!isGone && <p>It now holds:</p>}
      <BriefValues scope={scope} stored={latest} />
      {label && !acceptsAny && (
        <Consent isGiven={isAccepted} onChange={(isOn) => guard.accept(isOn ? latest : opened)}>
          {label}
        </Consent>
      )}
      {consentToAny && !isGone && (isOvertaken || acceptsAny) && (
        <Consent isGiven={acceptsAny} onChange={guard.acceptAny}>
          {consentToAny}
        </Consent>
      )}
    </div>
  );
}

interface Pair {
  readonly before: Sibling;
  readonly after: Sibling;
}

function Differences({ before, after }: Pair) {
  const changed = (field: "contentType" | "metadata") =>
    before[field] !== after[field] && (
      <code>
        <del>{before[field] || "none"}</del> <ins>{after[field] || "none"}</ins>
      </code>
    );
  const value = useMemo(() => valueDifference({ before, after }), [before, after]);
  const isCut = [before, after].some(({ value, size }) => value.length < size);
  return (
    <div id="differences">
      <Facts
        rows={{
          value,
          compared: isCut && `only the first ${bytes(FETCHED_BYTES_MAX)}; the rest may differ`,
          "content type": changed("contentType"),
          expires: before.expires !== after.expires && (
            <>
              <del>
                <Expiry sibling={before} />
              </del>{" "}
              <ins>
                <Expiry sibling={after} />
              </ins>
            </>
          ),
          metadata: changed("metadata"),
        }}
      />
    </div>
  );
}

function valueDifference({ before, after }: Pair) {
  const [old, text] = [textOf(before), textOf(after)];
  if (old === null || text === null) {
    const isSame =
      before.size === after.size && before.value.every((byte, at) => byte === after.value[at]);
    return !isSame && "other bytes";
  }
  const difference = differenceOf(old, text);
  return (
    difference && (
      <code class="exact">
        {difference.lead}
        <del>{difference.removed}</del>
        <ins>{difference.added}</ins>
        {difference.tail}
      </code>
    )
  );
}
