import type { Plant } from "./plant.ts";

/** Upward and sideways imports between layers. Caught by TypeScript project references. */
export function layers(): Plant[] {
  const upward = (rule: string, file: string, from: string): Plant => ({
    rule,
    file,
    text: `import type * as other from "${from}";\nexport type Planted = typeof other;\n`,
    tool: "tsc",
    expected: /TS6307|TS6059/,
  });
  return [
    upward("core imports env", "src/core/planted-upward.ts", "../env/clock.ts"),
    upward(
      "env imports storage",
      "src/env/planted-upward.ts",
      "../storage/contract/record-store.ts",
    ),
    upward(
      "storage imports its neighbour",
      "src/storage/planted-sideways.ts",
      "../cluster/members/membership.ts",
    ),
    upward(
      "cluster imports its neighbour",
      "src/cluster/planted-sideways.ts",
      "../storage/contract/record-store.ts",
    ),
    upward(
      "replication imports http",
      "src/replication/planted-upward.ts",
      "../http/planted-upward.ts",
    ),
    upward(
      "replication imports the service",
      "src/replication/planted-service.ts",
      "../service/time-slice.ts",
    ),
    upward("the service imports http", "src/service/planted-upward.ts", "../http/message/paths.ts"),
    upward("http imports the node", "src/http/planted-upward.ts", "../node/late.ts"),
    upward("the client imports the server", "src/client/planted-server.ts", "../env/clock.ts"),
    upward("an adapter imports the server", "src/adapters/planted-server.ts", "../env/clock.ts"),
    upward(
      "the client imports an adapter",
      "src/client/planted-adapter.ts",
      "../adapters/planted-host.ts",
    ),
    ...["program", "backup", "import", "setup", "machine"].map((layer) =>
      upward(`${layer} imports the CLI`, `src/${layer}/planted-cli.ts`, "../cli/kit/arguments.ts"),
    ),
    upward("program imports setup", "src/program/planted-upward.ts", "../setup/paths.ts"),
    upward(
      "backup imports its neighbour",
      "src/backup/planted-sideways.ts",
      "../import/formats/bulk-fields.ts",
    ),
    upward("import imports its neighbour", "src/import/planted-sideways.ts", "../setup/paths.ts"),
    upward(
      "setup imports its neighbour",
      "src/setup/planted-sideways.ts",
      "../import/formats/bulk-fields.ts",
    ),
    upward(
      "the node imports the supervisor",
      "src/node/planted-upward.ts",
      "../machine/supervisor/machine-plan.ts",
    ),
    upward(
      "the local channel imports the service",
      "src/machine/channel/planted-upward.ts",
      "../../service/time-slice.ts",
    ),
    upward("a source imports a test", "src/env/planted-test.ts", "../../test/planted-cycle-a.ts"),
  ];
}

/** Platform APIs below the HTTP layer. Caught because those layers compile without platform types. */
export function platformApis(): Plant[] {
  const ambient = (name: string, use: string, layer: string): Plant => ({
    rule: `${layer} uses ${name}`,
    file: `src/${layer}/planted-${name.toLowerCase().replaceAll(/[^a-z]/g, "-")}.ts`,
    text: `export const planted = (): unknown => ${use};\n`,
    tool: "tsc",
    expected: /TS2304|TS2552|TS2584|TS2591|TS2580/,
  });
  return [
    ambient("fetch", `fetch("http://127.0.0.1")`, "core"),
    ambient("setTimeout", "setTimeout(() => undefined, 1)", "storage"),
    ambient("process", "process.env", "cluster"),
    ambient("console", `console.log("x")`, "replication"),
    ambient("crypto", "crypto.subtle", "cluster"),
    ambient("performance", "performance.now()", "replication"),
    ambient("Buffer", "Buffer.alloc(1)", "machine/channel"),
    ambient("Response", "new Response()", "service"),
    {
      rule: "core imports a platform module",
      file: "src/core/planted-module.ts",
      text: `import { readFileSync } from "node:fs";\n\nexport const planted = readFileSync;\n`,
      tool: "tsc",
      expected: /TS2307|TS2591|TS2580/,
    },
  ];
}

/** Imports that skip a layer, which transitive project references allow, and globals in the HTTP layer. */
export function skips(): Plant[] {
  const skip = (rule: string, file: string, from: string): Plant => ({
    rule,
    file,
    text: `import type * as other from "${from}";\n\nexport type Planted = typeof other;\n`,
    tool: "biome",
    expected: /noRestrictedImports/,
  });
  const global = (name: string, use: string): Plant => ({
    rule: `http uses ${name}`,
    file: `src/http/planted-${name.toLowerCase()}.ts`,
    text: `export const planted = (): unknown => ${use};\n`,
    tool: "biome",
    expected: /noRestrictedGlobals/,
  });
  return [
    skip(
      "http skips to storage",
      "src/http/planted-skip.ts",
      "../storage/contract/record-store.ts",
    ),
    skip(
      "the service skips to storage",
      "src/service/planted-skip.ts",
      "../storage/contract/record-store.ts",
    ),
    skip(
      "the client imports more of core than JSON",
      "src/client/planted-core.ts",
      "../core/base/ids.ts",
    ),
    skip("an adapter skips to core", "src/adapters/planted-core.ts", "../core/base/ids.ts"),
    skip("an adapter imports a package", "src/adapters/planted-host.ts", "hono"),
    skip(
      "backup skips to storage",
      "src/backup/planted-skip.ts",
      "../storage/contract/record-store.ts",
    ),
    skip("config imports the node", "src/config/planted-node.ts", "../node/late.ts"),
    skip("offline imports the node", "src/offline/planted-node.ts", "../node.ts"),
    skip(
      "the supervisor skips to storage",
      "src/machine/supervisor/planted-skip.ts",
      "../../storage/contract/record-store.ts",
    ),
    skip("runtimes import a command", "runtimes/planted-command.ts", "../src/cli/keys/get.ts"),
    skip("runtimes skip to core", "runtimes/planted-skip.ts", "../src/core/base/ids.ts"),
    skip(
      "runtimes/system skips to core",
      "runtimes/system/planted-skip.ts",
      "../../src/core/base/ids.ts",
    ),
    global("fetch", `fetch("http://127.0.0.1")`),
    global("setTimeout", "setTimeout(() => undefined, 1)"),
    global("Date", "Date.now()"),
    global("crypto", "crypto.subtle"),
  ];
}
