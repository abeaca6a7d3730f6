/** Declares and parses the flags and operands of a command. */
import { usageError } from "../../program/platform/errors.ts";
import { didYouMean } from "./suggest.ts";

export interface ArgDef {
  /** An `enum` is a string from `options`. Operands are `positional`, in the order of their declaration. */
  readonly type: "boolean" | "string" | "enum" | "positional";
  readonly description?: string;
  /** The placeholder for the value in the help. */
  readonly valueHint?: string;
  /** One letter, as in `-n`. */
  readonly alias?: string;
  readonly options?: readonly string[];
  readonly default?: string;
  /** By default operands are required, and flags are not. */
  readonly required?: boolean;
  /** Only for the last operand, which then takes all remaining ones as a list. */
  readonly isVariadic?: boolean;
  /** An empty value is otherwise refused: in a script it comes from an unset variable. */
  readonly mayBeEmpty?: boolean;
  /** A sentence for that refusal, which says how to ask for what an empty value might mean. */
  readonly ifEmpty?: string;
  /** The flags that contradict this one. */
  readonly excludes?: readonly string[];
}

export type ArgsDef = Readonly<Record<string, ArgDef>>;

type ValueOf<Arg extends ArgDef> = Arg extends { readonly options: readonly (infer Option)[] }
  ? Option
  : { boolean: boolean; string: string; enum: string; positional: string }[Arg["type"]];

type AlwaysSet = { readonly required: true } | { readonly default: string };

export type ParsedArgs<Args extends ArgsDef> = {
  readonly [Name in keyof Args]: Args[Name] extends { readonly isVariadic: true }
    ? readonly string[]
    : ValueOf<Args[Name]> | (Args[Name] extends AlwaysSet ? never : undefined);
};

/** For a function that also serves commands which lack some of these flags. */
export type FlagsOf<Args extends ArgsDef> = Partial<ParsedArgs<Args>>;

type Described<Type> = ArgDef & { readonly type: Type; readonly description: string };

export function valueFlag(valueHint: string, description: string): Described<"string"> {
  return { type: "string", valueHint, description };
}

export function booleanFlag(description: string): Described<"boolean"> {
  return { type: "boolean", description };
}

export function operand(description: string): Described<"positional"> & { required: true } {
  return { type: "positional", required: true, description };
}

export function optionalOperand(description: string): Described<"positional"> {
  return { type: "positional", required: false, description };
}

/** Any number of operands, including none. */
export function variadicOperand(
  description: string,
): Described<"positional"> & { isVariadic: true } {
  return { ...optionalOperand(description), isVariadic: true };
}

/** As a usage line shows it: `KEY`, or `KEY...` for several. */
export function operandName(name: string, { isVariadic }: ArgDef): string {
  return `${name.toUpperCase()}${isVariadic === true ? "..." : ""}`;
}

/**
 * Returns the values by name. A boolean flag that is not given is undefined.
 * @throws CliError (usage) for an unknown, repeated, missing or incomplete flag, for flags that exclude each other,
 * for an empty value, and for a wrong number of operands.
 */
export function parseArguments<const Args extends ArgsDef>(
  rawArgs: readonly string[],
  args: Args,
  hiddenFlags: readonly string[] = [],
): ParsedArgs<Args> {
  const flags = new Map<string, string | true>();
  const operands: string[] = [];
  for (let i = 0; i < rawArgs.length; i++) {
    const arg = rawArgs[i] ?? "";
    if (arg === "--") {
      operands.push(...rawArgs.slice(i + 1));
      break;
    }
    if (isOperand(arg, operandsOf(args)[operands.length]?.[1])) {
      operands.push(arg);
      continue;
    }
    const [name, definition] = findFlag(arg, args, hiddenFlags);
    if (flags.has(name)) {
      const list = definition.valueHint?.endsWith(",...") ? ", with commas between its values" : "";
      throw usageError(`--${name} is given twice: give it once${list}`);
    }
    const equals = arg.indexOf("=");
    if (definition.type === "boolean") {
      if (equals !== -1) throw usageError(`--${name} takes no value: ${arg}`);
      flags.set(name, true);
      continue;
    }
    if (equals === -1) i += 1;
    const value = equals === -1 ? rawArgs[i] : arg.slice(equals + 1);
    if (value === undefined) throw usageError(`--${name} needs a value`);
    if (equals === -1) refuseFlagAsValue(name, value, args);
    refuseEmpty(`--${name}`, value, definition);
    checkChoice(name, value, definition);
    flags.set(name, value);
  }
  checkOperands(operands, args);
  checkRequired(flags, args);
  checkExclusions(flags, args);
  const values = Object.entries(args).map(([name, definition]) => {
    if (definition.isVariadic === true) return [name, operands];
    const given = definition.type === "positional" ? operands.shift() : flags.get(name);
    return [name, given ?? definition.default];
  });
  return Object.fromEntries(values);
}

/** For flags that belong to another form of the command. `why` follows the flag's name. @throws CliError (usage) */
export function refuseFlags(
  given: Readonly<Record<string, unknown>>,
  names: readonly string[],
  why: string,
): void {
  const name = names.find((one) => given[one] !== undefined && given[one] !== false);
  if (name !== undefined) throw usageError(`--${name} ${why}`);
}

/** `next` is the operand that is due. One with the hint INTEGER may be negative. */
function isOperand(arg: string, next: ArgDef | undefined): boolean {
  if (!arg.startsWith("-") || arg === "-") return true;
  return next?.valueHint === "INTEGER" && /^-\d/.test(arg);
}

function findFlag(
  arg: string,
  args: ArgsDef,
  hiddenFlags: readonly string[],
): readonly [string, ArgDef] {
  const given = arg.split("=", 1)[0] ?? arg;
  const found = flagNamed(given, args);
  if (found !== undefined) return found;
  const shown = Object.keys(args).filter(
    (name) => args[name]?.type !== "positional" && !hiddenFlags.includes(name),
  );
  const hint = didYouMean(given.replace(/^-+/, ""), shown, (name) => `--${name}`);
  throw usageError(`Unknown flag ${given}${hint || dashHint(arg, args)}`);
}

function flagNamed(word: string, args: ArgsDef): readonly [string, ArgDef] | undefined {
  return Object.entries(args).find(
    ([name, { type, alias }]) =>
      type !== "positional" &&
      (word === `--${name}` || (alias !== undefined && word === `-${alias}`)),
  );
}

/** With an unset variable, `--resume $FILE --dry-run` would name the file `--dry-run`, and run in earnest. */
function refuseFlagAsValue(name: string, value: string, args: ArgsDef): void {
  if (flagNamed(value.split("=", 1)[0] ?? value, args) === undefined) return;
  throw usageError(
    `--${name} needs a value, but is followed by a flag. Is a shell variable unset? ` +
      `To give a value that looks like a flag, write --${name}=VALUE`,
  );
}

function refuseEmpty(shown: string, value: string, { mayBeEmpty, ifEmpty }: ArgDef): void {
  if (value !== "" || mayBeEmpty === true) return;
  const advice = ifEmpty === undefined ? "" : ` ${ifEmpty}`;
  throw usageError(`Cannot use an empty ${shown}. Is a shell variable unset?${advice}`);
}

/** For a negative number, or a key that starts with a dash. */
function dashHint(arg: string, args: ArgsDef): string {
  const operands = operandsOf(args).map(([name]) => name.toUpperCase());
  return operands.length === 0
    ? ""
    : `. Put a ${operands.join(" or ")} that starts with a dash after all flags and --: -- ${arg}`;
}

function checkChoice(name: string, value: string, definition: ArgDef): void {
  const choices = definition.type === "enum" ? (definition.options ?? []) : [];
  if (choices.length === 0 || choices.includes(value)) return;
  throw usageError(
    `Cannot use --${name} ${JSON.stringify(value)}, want ${choices.join(", ")}${didYouMean(value, choices)}`,
  );
}

function operandsOf(args: ArgsDef): [string, ArgDef][] {
  return Object.entries(args).filter(([, definition]) => definition.type === "positional");
}

function checkOperands(given: readonly string[], args: ArgsDef): void {
  const wanted = operandsOf(args);
  const missing = wanted
    .slice(given.length)
    .find(([, definition]) => definition.required !== false);
  if (missing !== undefined)
    throw usageError(`Missing ${missing[0].toUpperCase()}: ${missing[1].description ?? ""}`);
  if (given.length <= wanted.length || wanted.at(-1)?.[1].isVariadic === true) {
    for (const [index, [name, definition]] of wanted.entries()) {
      for (const value of given.slice(index, definition.isVariadic ? undefined : index + 1))
        refuseEmpty(name.toUpperCase(), value, definition);
    }
    return;
  }
  const [first = ""] = given;
  // `gyre list user` and `gyre keys 'user*'`
  const hint =
    wanted.length === 0 && "prefix" in args
      ? `. To select keys by prefix, use --prefix ${first.replace(/\*$/, "")}`
      : "";
  throw usageError(`Too many operands: want ${wanted.length}, got ${given.length}${hint}`);
}

function checkRequired(given: ReadonlyMap<string, unknown>, args: ArgsDef): void {
  for (const [name, definition] of Object.entries(args)) {
    if (definition.type === "positional" || definition.required !== true || given.has(name))
      continue;
    throw usageError(`Missing --${name}: ${definition.description ?? ""}`);
  }
}

function checkExclusions(given: ReadonlyMap<string, unknown>, args: ArgsDef): void {
  for (const name of given.keys()) {
    const other = args[name]?.excludes?.find((excluded) => given.has(excluded));
    if (other !== undefined) throw usageError(`Give --${name} or --${other}, not both`);
  }
}
