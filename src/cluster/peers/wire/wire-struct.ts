/** Declares the fields of a peer message once, so that its encoder and decoder cannot disagree on their positions. */

import { counted } from "../../../core/base/counted.ts";
import { parseNodeId } from "../../../core/base/ids.ts";
import type { WireFields, WireValue } from "./peer-channel.ts";
import {
  asFields,
  badField,
  readArray,
  readBoolean,
  readBytes,
  readInt,
  readNumber,
  readParsed,
  readString,
} from "./wire-read.ts";

/** A value and its list of positional fields. Both functions may be called without their object. */
export interface WireCodec<T> {
  encode(value: T): WireFields;
  /** @throws BadMessageError */
  decode(fields: WireFields): T;
}

/** A value and its one field. */
export interface WireField<T> {
  /** @throws BadMessageError */
  read(fields: WireFields, index: number, name: string): T;

  write(value: T): WireValue;
}

/** The value that a codec or a field reads, so that its declaration need not be repeated as a type. */
export type Decoded<Codec> = Codec extends WireCodec<infer T> | WireField<infer T>
  ? Readonly<T>
  : never;

type Declaration<T> = { readonly [Name in keyof T]-?: WireField<T[Name]> };

// ---- whole requests and responses ----------------------------------------------------------------------------------

/**
 * The fields go over the wire in the order of the declaration: only ever append one. Further fields are ignored.
 * In refusals, `prefix` precedes the name of a field.
 */
export function wireStruct<T extends object>(
  declaration: Declaration<T>,
  prefix = "",
): WireCodec<T> {
  const names = Object.keys(declaration) as (keyof T & string)[];
  return {
    encode: (values) => {
      const fields = names.map((name) => declaration[name].write(values[name]));
      while (fields.length > 0 && fields[fields.length - 1] === undefined) fields.pop();
      return fields;
    },
    decode: (fields) => {
      const values = {} as T;
      for (const [index, name] of names.entries()) {
        values[name] = declaration[name].read(fields, index, prefix + name);
      }
      return values;
    },
  };
}

/** One field, without an object around its value. */
export function single<T>(name: string, { read, write }: WireField<T>): WireCodec<T> {
  return { encode: (value) => [write(value)], decode: (fields) => read(fields, 0, name) };
}

export const noFields: WireCodec<void> = { encode: () => [], decode: () => undefined };

// ---- simple fields -------------------------------------------------------------------------------------------------

/** A field whose value goes over the wire as it is. */
export function plain<T extends WireValue>(read: WireField<T>["read"]): WireField<T> {
  return { read, write: (value) => value };
}

export const boolean = plain(readBoolean);

/** A boolean for which anything but true, or no field at all, is false. */
export const flag = plain((fields, index) => fields[index] === true);

export function int(min: number, max: number = Number.MAX_SAFE_INTEGER): WireField<number> {
  return plain((fields, index, name) => readInt(fields, index, name, min, max));
}

export const count = int(0);

/** Fractions are allowed. */
export function number(min: number, max: number = Number.MAX_SAFE_INTEGER): WireField<number> {
  return plain((fields, index, name) => readNumber(fields, index, name, min, max));
}

/** A number that is sent but that no receiver uses. Any other value, or none, is read as 0. */
export const unusedNumber = plain((fields, index) => {
  const value = fields[index];
  return typeof value === "number" ? value : 0;
});

export function text(charactersMax: number): WireField<string> {
  return plain((fields, index, name) => readString(fields, index, name, charactersMax));
}

/** Text that a parser such as parseNodeId must accept. */
export function parsed<T extends string>(
  charactersMax: number,
  parse: (text: string) => T,
): WireField<T> {
  return plain((fields, index, name) => readParsed(fields, index, name, charactersMax, parse));
}

export const nodeId = parsed(32, parseNodeId);

/** Decodes to a copy, which may be kept. */
export function bytes(bytesMax: number): WireField<Uint8Array> {
  return plain((fields, index, name) => readBytes(fields, index, name, bytesMax).slice());
}

export function exactBytes(length: number): WireField<Uint8Array> {
  return checked(bytes(length), (read) => read.length === length, counted(length, "byte"));
}

export function oneOf<const T extends string>(allowed: readonly T[]): WireField<T> {
  return plain((fields, index, name) => {
    const found = allowed.find((one) => one === fields[index]);
    if (found === undefined) throw badField(name, `one of ${allowed.join(", ")}`);
    return found;
  });
}

/** Goes over the wire as its index in `values`, so their order is part of the protocol. */
export function ordinal<const T>(values: readonly T[]): WireField<T> {
  return mapped(
    int(0, values.length - 1),
    (index) => values[index] as T,
    (value) => values.indexOf(value),
  );
}

// ---- fields made of other fields -----------------------------------------------------------------------------------

export function nullable<T>({ read, write }: WireField<T>): WireField<T | null> {
  return {
    read: (fields, index, name) => (fields[index] === null ? null : read(fields, index, name)),
    write: (value) => (value === null ? null : write(value)),
  };
}

/** A field that a sender may leave out at the end. */
export function appended<T>({ read, write }: WireField<T>, missing: T): WireField<T> {
  return {
    read: (fields, index, name) => (index < fields.length ? read(fields, index, name) : missing),
    write,
  };
}

/** The last field of a struct, which is left out if it is undefined. */
export function optional<T>({ read, write }: WireField<T>): WireField<T | undefined> {
  return {
    read: (fields, index, name) => (index < fields.length ? read(fields, index, name) : undefined),
    write: (value) => (value === undefined ? (undefined as never) : write(value)),
  };
}

/** Also refuses a value that is not valid. `want` describes a valid one. */
export function checked<T>(
  { read, write }: WireField<T>,
  isValid: (value: T) => boolean,
  want: string,
): WireField<T> {
  return {
    read: (fields, index, name) => {
      const value = read(fields, index, name);
      if (!isValid(value)) throw badField(name, want);
      return value;
    },
    write,
  };
}

export function mapped<Wire, T>(
  { read, write }: WireField<Wire>,
  fromWire: (wire: Wire) => T,
  toWire: (value: T) => Wire,
): WireField<T> {
  return {
    read: (fields, index, name) => fromWire(read(fields, index, name)),
    write: (value) => write(toWire(value)),
  };
}

/** For a value with its own encoder and decoder, such as one that is also stored on disk. */
export function coded<T>(
  write: (value: T) => WireValue,
  decode: (value: WireValue | undefined) => T,
): WireField<T> {
  return { read: (fields, index) => decode(fields[index]), write };
}

/** A list of fields inside a message. A list longer than `fieldsMax` is refused, which limits later additions. */
export function nested<T>({ encode, decode }: WireCodec<T>, fieldsMax?: number): WireField<T> {
  return {
    read: (fields, index, name) => decode(asFields(fields[index], name, fieldsMax)),
    write: encode,
  };
}

export function struct<T extends object>(
  declaration: Declaration<T>,
  fieldsMax?: number,
  prefix?: string,
): WireField<T> {
  return nested(wireStruct(declaration, prefix), fieldsMax);
}

export function list<T>({ read, write }: WireField<T>, itemsMax: number): WireField<readonly T[]> {
  return {
    read: (fields, index, name) =>
      readArray(fields, index, name, itemsMax).map((_, at, items) => read(items, at, name)),
    write: (values) => values.map((value) => write(value)),
  };
}

/** A list of `[key, value]` pairs. */
export function entries<K, V>(
  key: WireField<K>,
  value: WireField<V>,
  itemsMax: number,
): WireField<readonly (readonly [K, V])[]> {
  const pair: WireField<readonly [K, V]> = {
    read: (fields, index, name) => {
      const both = readArray(fields, index, name, 2);
      return [key.read(both, 0, name), value.read(both, 1, name)];
    },
    write: (both) => [key.write(both[0]), value.write(both[1])],
  };
  return list(pair, itemsMax);
}

/** A list of structs without an array around each: `[a, b, a, b, ..]`. No field can ever be appended to them. */
export function flat<T extends object>(
  declaration: Declaration<T>,
  itemsMax: number,
): WireField<readonly T[]> {
  const { encode, decode } = wireStruct(declaration);
  const width = Object.keys(declaration).length;
  return {
    read: (fields, index, name) => {
      const all = readArray(fields, index, name, width * itemsMax);
      if (all.length % width !== 0)
        throw badField(name, `${counted(width, "field")} for each item`);
      return Array.from({ length: all.length / width }, (_, at) =>
        decode(all.slice(at * width, (at + 1) * width)),
      );
    },
    write: (values) => values.flatMap((value) => encode(value)),
  };
}

/** `[tag, ...fields]` for a union whose members differ in the property `tag`. */
export function union<Tag extends string, T extends Readonly<Record<Tag, string>>>(
  tag: Tag,
  members: { readonly [Name in T[Tag]]: Readonly<Record<string, WireField<unknown>>> },
  fieldsMax?: number,
): WireField<T> {
  const names = oneOf(Object.keys(members));
  const structs = new Map(
    Object.entries(members).map(([name, fields]) => {
      const declaration = { [tag]: names, ...(fields as object) };
      return [name, wireStruct<T>(declaration as never)];
    }),
  );
  const structOf = (name: string) => structs.get(name) as WireCodec<T>;
  return nested<T>(
    {
      encode: (value) => structOf(value[tag]).encode(value),
      decode: (fields) => structOf(names.read(fields, 0, tag)).decode(fields),
    },
    fieldsMax,
  );
}
