/** Shows one value and its attributes. */
import { useMemo, useState } from "preact/hooks";
import { messageOf } from "../kit/api.ts";
import { notice } from "../kit/dialog.tsx";
import { Facts, Failure, Time } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { acksText, bytes, number } from "../model/format.ts";
import { isJsonType, jsonError, jsonTokens } from "../model/json.ts";
import { HEX_BYTES_MAX, TEXT_BYTES_MAX } from "../model/limits.ts";
import type { Scope } from "./scope.ts";
import { type Sibling, type StoredKey, textOf, wholeValue } from "./values.ts";

interface Props {
  readonly stored: StoredKey;
  readonly sibling: Sibling;
  /** Leaves out the version and the replicas. */
  readonly isBrief?: boolean;
}

const imageTypeOf = ({ contentType }: Sibling): string | undefined =>
  /^image\/[\w.+-]+/i.exec(contentType)?.[0];

const shownBytesOf = (text: string | null): number =>
  text === null ? HEX_BYTES_MAX : TEXT_BYTES_MAX;

/** Whether a ValueView shows the value to its end. */
export const isShownWhole = (sibling: Sibling): boolean =>
  imageTypeOf(sibling) !== undefined ||
  sibling.size <= shownBytesOf(textOf(sibling, TEXT_BYTES_MAX));

export function Expiry({ sibling: { expires } }: Pick<Props, "sibling">) {
  return expires === null ? <>never</> : <Time seconds={expires} />;
}

/** For a dialog: all that a write to the key would replace. */
export function BriefValues({
  scope,
  stored,
}: {
  readonly scope: Scope;
  readonly stored: StoredKey;
}) {
  const View = scope.namespace.kind === "counters" ? CounterView : ValueView;
  return (
    <>
      {stored.siblings.map((sibling) => (
        <div key={sibling.dot} class="brief stack">
          <View stored={stored} sibling={sibling} isBrief />
        </div>
      ))}
    </>
  );
}

export function ValueView(props: Props) {
  const { sibling, isBrief } = props;
  const { contentType, size, modified, metadata, revision, etag, dot, acks } = sibling;
  const [isRaw, setRaw] = useState(false);
  const imageType = imageTypeOf(sibling);
  const { isJson, fault } = useMemo(() => checkJson(sibling), [sibling]);
  const text = useMemo(
    () => <Text sibling={sibling} isJson={isJson && !isRaw} />,
    [sibling, isJson, isRaw],
  );
  return (
    <>
      {fault && <p class="warning">Not valid JSON: {fault}</p>}
      <div class="value">
        <div class="value-head">
          <span class="soft grow">
            {contentType} · {bytes(size)}
          </span>
          {(isJson || imageType) && (
            <button type="button" aria-pressed={isRaw} onClick={() => setRaw(!isRaw)}>
              Raw
            </button>
          )}
          <button
            type="button"
            onClick={() => download(props).catch((error) => notice.set(messageOf(error)))}
          >
            Download
          </button>
        </div>
        {imageType && !isRaw ? <Picture key={etag} {...props} type={imageType} /> : text}
      </div>
      <Facts
        rows={{
          modified: modified && <Time seconds={Date.parse(modified) / 1000} />,
          expires: <Expiry sibling={sibling} />,
          metadata: metadata && <code class="metadata">{metadata}</code>,
          ...(!isBrief && {
            revision,
            etag: etag && <code>{etag}</code>,
            dot,
            "answered by": acks && acksText(acks),
          }),
        }}
      />
    </>
  );
}

export function CounterView({ sibling, isBrief }: Omit<Props, "stored">) {
  const { expires, acks } = sibling;
  return (
    <Facts
      rows={{
        total: <b class="total">{number(Number(textOf(sibling)))}</b>,
        "window ends": expires && <Time seconds={expires} />,
        "answered by": !isBrief && acks && acksText(acks),
      }}
    />
  );
}

/** Objects and arrays are formatted under any content type, because `curl -d` does not declare JSON. */
function checkJson(sibling: Sibling): { readonly isJson: boolean; readonly fault?: string | null } {
  if (sibling.value.length < sibling.size) return { isJson: false };
  const text = textOf(sibling);
  const fault = text === null ? "it is not text" : jsonError(text);
  if (isJsonType(sibling.contentType)) return { isJson: fault === null, fault };
  return { isJson: fault === null && /^\s*[{[]/.test(text ?? "") };
}

function Text({ sibling, isJson }: { readonly sibling: Sibling; readonly isJson: boolean }) {
  const text = textOf(sibling, TEXT_BYTES_MAX);
  const shownBytes = shownBytesOf(text);
  const hex = () =>
    Array.from(sibling.value.subarray(0, shownBytes), (byte) =>
      byte.toString(16).padStart(2, "0"),
    ).join(" ");
  const tokens = isJson && text !== null ? jsonTokens(text) : undefined;
  return (
    <>
      <pre>
        {tokens?.map(({ kind, text }, index) =>
          kind === "punctuation" ? (
            text
          ) : (
            <span key={index} class={kind}>
              {text}
            </span>
          ),
        ) ??
          text ??
          hex()}
      </pre>
      {shownBytes < sibling.size && (
        <p class="soft">
          The first {bytes(shownBytes)} of {bytes(sibling.size)}.
        </p>
      )}
    </>
  );
}

/**
 * In an `img`, an SVG runs no script and loads nothing. The URL must be `data:`, because a `blob:` URL that the user
 * opens in a tab would have the origin of this page.
 */
function Picture({ stored, sibling, type }: Props & { readonly type: string }) {
  const [isBroken, setBroken] = useState(false);
  const { value: url, error } = useResource(async (signal) =>
    dataUrl(new Blob([await wholeValue(stored, sibling, signal)], { type })),
  );
  if (isBroken) return <p class="soft">This browser cannot show the value as an image.</p>;
  if (url === undefined)
    return error === undefined ? <p class="soft">Loading…</p> : <Failure error={error} />;
  return (
    <div class="picture">
      <img src={url} alt="The value" onError={() => setBroken(true)} />
    </div>
  );
}

function dataUrl(blob: Blob): Promise<string> {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result));
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(blob);
  });
}

async function download({ stored, sibling }: Props): Promise<void> {
  // Not the value's own type, which a browser might render.
  const blob = new Blob([await wholeValue(stored, sibling)], { type: "application/octet-stream" });
  const href = URL.createObjectURL(blob);
  Object.assign(document.createElement("a"), { href, download: stored.name }).click();
  setTimeout(() => URL.revokeObjectURL(href));
}
