/** Declares the fields of a peer message once, so that its encoder and decoder cannot disagree on their positions. */
import type { WireFields, WireValue } from "./peer-channel.ts";
import { badField, readBoolean, readBytes, readInt, readString } from "./wire-read.ts";

export interface WireField<T> {
  /** @throws BadMessageError */
  read(fields: WireFields, index: number, name: string): T;
  write(value: T): WireValue;
}

/** The fields go over the wire in the order of the declaration: only ever append one. */
export function wireStruct<T extends object>(
  declaration: { readonly [Name in keyof T]: WireField<T[Name]> },
): { encode(values: T): WireFields; decode(fields: WireFields): T } {
  const names = Object.keys(declaration) as (keyof T & string)[];
  return {
    encode: (values) => names.map((name) => declaration[name].write(values[name])),
    decode: (fields) => {
      const values = {} as T;
      for (const [index, name] of names.entries()) {
        values[name] = declaration[name].read(fields, index, name);
      }
      return values;
    },
  };
}

/** A field whose value goes over the wire as it is. */
export function plain<T extends WireValue>(read: WireField<T>["read"]): WireField<T> {
  return { read, write: (value) => value };
}

export const boolean = plain(readBoolean);

export function int(min: number, max: number = Number.MAX_SAFE_INTEGER): WireField<number> {
  return plain((fields, index, name) => readInt(fields, index, name, min, max));
}

export function text(charactersMax: number): WireField<string> {
  return plain((fields, index, name) => readString(fields, index, name, charactersMax));
}

/** Decodes to a copy, which may be kept. */
export function bytes(bytesMax: number): WireField<Uint8Array> {
  return plain((fields, index, name) => readBytes(fields, index, name, bytesMax).slice());
}

export function oneOf<const T extends string>(allowed: readonly T[]): WireField<T> {
  return plain((fields, index, name) => {
    const found = allowed.find((one) => one === fields[index]);
    if (found === undefined) throw badField(name, `one of ${allowed.join(", ")}`);
    return found;
  });
}

export function nullable<T>({ read, write }: WireField<T>): WireField<T | null> {
  return {
    read: (fields, index, name) => (fields[index] === null ? null : read(fields, index, name)),
    write: (value) => (value === null ? null : write(value)),
  };
}

/** A field that older nodes do not send. */
export function appended<T>({ read, write }: WireField<T>, missing: T): WireField<T> {
  return {
    read: (fields, index, name) => (index < fields.length ? read(fields, index, name) : missing),
    write,
  };
}
