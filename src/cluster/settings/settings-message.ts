/** The peer message that carries the settings of namespaces. */
import { SETTINGS_ROWS_MAX } from "../members/cluster-limits.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import {
  coded,
  int,
  list,
  optional,
  type WireCodec,
  wireStruct,
} from "../peers/wire/wire-struct.ts";
import {
  decodeRow,
  encodeRow,
  limitsOf,
  limitsRow,
  type SettingsRow,
  withLimits,
} from "./settings-row.ts";

export interface SettingsRequest {
  readonly rows: readonly SettingsRow[];
  readonly part: number;
  readonly parts: number;
  /** The sender's layout version. Sent only with a change, and only if that layout uses machines. */
  readonly layoutVersion?: number | undefined;
}

const settingsRows = list(coded(encodeRow, decodeRow), SETTINGS_ROWS_MAX);
const limitsRows = optional(list(limitsRow, SETTINGS_ROWS_MAX));

/** Appends the limits of a message's rows as one more field, unless there are none. */
function withLimitsField<T extends { readonly rows: readonly SettingsRow[] }>(
  codec: WireCodec<T>,
  index: number,
): WireCodec<T> {
  return {
    encode: (message) => {
      const limits = message.rows.flatMap(limitsOf);
      return [...codec.encode(message), ...(limits.length === 0 ? [] : [limitsRows.write(limits)])];
    },
    decode: (fields) => {
      const message = codec.decode(fields);
      const given = limitsRows.read(fields, index, "limits") ?? [];
      const limits = new Map(given.map((row) => [row.namespace, row]));
      return {
        ...message,
        rows: message.rows.map((row) => withLimits(row, limits.get(row.namespace))),
      };
    },
  };
}

/** Appends the layout version after the limits, which are then sent even if there are none. */
function withVersionField(codec: WireCodec<SettingsRequest>): WireCodec<SettingsRequest> {
  return {
    encode: (request) => {
      const fields = codec.encode(request);
      if (request.layoutVersion === undefined) return fields;
      const [rows = [], part = 0, parts = 0, limits = []] = fields;
      return [rows, part, parts, limits, request.layoutVersion];
    },
    decode: (fields) => {
      const layoutVersion = optional(int(1)).read(fields, 4, "layoutVersion");
      return { ...codec.decode(fields), ...(layoutVersion !== undefined && { layoutVersion }) };
    },
  };
}

const rowsResponse = withLimitsField(
  wireStruct<Pick<SettingsRequest, "rows">>({ rows: settingsRows }),
  1,
);

/** Stores its rows one by one. */
export const SETTINGS = controlMessage({
  id: 24,
  name: "settings",
  onDiskFull: "maybe-stored",
  isRepeatable: true,
  request: withVersionField(
    withLimitsField(
      wireStruct<Omit<SettingsRequest, "layoutVersion">>({
        rows: settingsRows,
        part: int(0, 0xffff),
        parts: int(0, 0xffff),
      }),
      3,
    ),
  ),
  response: {
    encode: (rows: readonly SettingsRow[]) => rowsResponse.encode({ rows }),
    decode: (fields) => rowsResponse.decode(fields).rows,
  },
});
