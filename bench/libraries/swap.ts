/** Loaded before a node, as `--import swap.ts?NAME`: the module of that name beside this one takes the place of the node's own. */
import { registerHooks } from "node:module";

const name = `/${new URL(import.meta.url).search.slice(1)}.ts`;
const instead = new URL(`.${name}`, import.meta.url).href;

registerHooks({
  resolve: (specifier, context, next) =>
    next(specifier.endsWith(name) ? instead : specifier, context),
});
