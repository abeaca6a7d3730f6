// The build step of deploy/Dockerfile: writes dist/runtimes/node.js.
import { fileURLToPath } from "node:url";
import { writeEntryPoints } from "./bundle.mjs";
import { generate } from "./generate.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

generate();
writeEntryPoints(ROOT, ROOT, ["node"]);
