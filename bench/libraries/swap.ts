/**
 * Preload with `--import swap.ts?part=NAME&proof=FILE` to replace the node's module NAME.ts with the one in this
 * folder. FILE is created once that has happened.
 */
import { writeFileSync } from "node:fs";
import { registerHooks } from "node:module";

const { part, proof = "" } = Object.fromEntries(new URL(import.meta.url).searchParams);
const name = `/${part}.ts`;
const instead = new URL(`.${name}`, import.meta.url).href;

registerHooks({
  resolve: (specifier, context, next) => {
    if (!specifier.endsWith(name)) return next(specifier, context);
    writeFileSync(proof, "");
    return next(instead, context);
  },
});
