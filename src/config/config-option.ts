import * as z from "zod";
import { type ListenAddress, listenAddress, text, wholeNumber, yesOrNo } from "./config-values.ts";

/** One option. `Value` is its parsed type. */
export interface ServeOption<Value, Fallback extends string | null = string | null> {
  /** Parses the value from a flag, the environment or the file. */
  readonly schema: z.ZodType<Value>;
  /** Completes the error message "want ...". */
  readonly want: string;
  /** Placeholder for the value in the help; "" for a flag without a value. */
  readonly hint: string;
  readonly help: string;
  /** The default, written as in a flag. Null if the option has none. */
  readonly fallback: Fallback;
  /** Passed by `gyre dev` or a supervisor to the nodes it starts. Documented, but hidden from the help. */
  readonly internal?: true;
  readonly isPath?: true;
}

export function option<Value, const Fallback extends string | null>(
  given: ServeOption<Value, Fallback>,
): ServeOption<Value, Fallback> {
  return given;
}

export function fileOption(help: string): ServeOption<string, null> {
  return { schema: text, want: "a file", hint: "FILE", help, fallback: null, isPath: true };
}

/** A flag without a value, which is off by default. */
export function switchOption(help: string): ServeOption<boolean, "false"> {
  return { schema: yesOrNo, want: "true or false", hint: "", help, fallback: "false" };
}

type ValueType<Value> = Pick<ServeOption<Value>, "schema" | "want" | "hint">;

export function milliseconds(min: number, max: number): ValueType<number> {
  const want = `a whole number of milliseconds from ${min} to ${max}`;
  return { schema: wholeNumber(min, max), want, hint: "MS" };
}

export function hostAndPort(example: string): ValueType<ListenAddress> {
  const want = `HOST:PORT with a port from 1 to 65535, such as ${example}`;
  return { schema: listenAddress, want, hint: "HOST:PORT" };
}

export function choice<const T extends string>(hint: string, ...names: [T, ...T[]]): ValueType<T> {
  const want = names.join(", ").replace(/, (?=\w+$)/, " or ");
  return { schema: z.enum(names), want, hint };
}

/** The parsed values of a table of options. One without a fallback may be undefined. */
export type ValuesOf<Options extends Record<string, ServeOption<unknown>>> = {
  readonly [Key in keyof Options]:
    | z.output<Options[Key]["schema"]>
    | (Options[Key]["fallback"] extends string ? never : undefined);
};
