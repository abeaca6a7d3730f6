// The build step of deploy/Dockerfile: writes dist/runtimes/node.js.
import { fileURLToPath } from "node:url";
import { writeEntryPoints } from "./bundle.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

writeEntryPoints(ROOT, ROOT, ["node"]);
