/**
 * Paths and values with accidental content: quotes from an environment file, Windows line ends, unexpanded variables.
 */
import { beforeEach, describe, expect, test } from "bun:test";
import { resolveServeConfig, type ServeConfig } from "../../../../src/config/config.ts";
import { fileText } from "../../../../src/config/file-text.ts";
import { createFakePlatform, type FakePlatform } from "../../../support/cli-platform.ts";

let platform: FakePlatform;
let started: ServeConfig | undefined;

beforeEach(() => {
  started = undefined;
  platform = Object.assign(createFakePlatform(), {
    startNode: (config: ServeConfig) => {
      started = config;
      return Promise.reject(new Error("far enough"));
    },
  });
});

function put(path: string, text = ""): void {
  platform.stored.set(path, new TextEncoder().encode(text));
}

const ODD = [
  ['"/srv/gyre"', "`docker run --env-file` keeps. Write /srv/gyre\n"],
  ["'/srv/gyre'", "quotes around it"],
  ["\u201c/srv/gyre\u201d", "Write /srv/gyre\n"],
  ["/srv/gyre\r", "edited on Windows. Write /srv/gyre\n"],
  ['"/srv/gyre"\r', "Windows, and it has quotes"],
  ["/srv\r/gyre", "Write /srv/gyre\n"],
  ['/srv/"my data"/1', "Write /srv/my data/1\n"],
  [" /srv/gyre", "white space"],
  ["/srv/gyre ", "white space"],
  ["/srv/gyre\n", "Write /srv/gyre\n"],
  ['"/srv"/gyre', "Write /srv/gyre\n"],
  ['"~/gyre"', "no shell has expanded. Write the whole path\n"],
  ["file:///my%20data", "an address, not a path. Write the whole path\n"],
  ["~/gyre", "no shell has expanded"],
  ["$HOME/gyre", "no shell has expanded"],
  // biome-ignore lint/suspicious/noTemplateCurlyInString: as an environment file has it
  ["${DATA}/gyre", "no shell has expanded"],
  ["file:///srv/gyre", "Write /srv/gyre\n"],
  ["s3://bucket/gyre", "an address"],
] as const;

describe("a suspicious path", () => {
  const options = ["data", "backups", "cluster-secret-file", "config"] as const;

  test.each(ODD)(
    "%j is refused for all options of serve, wherever it is given",
    async (path, why) => {
      for (const option of options) {
        const variable = `GYRE_${option.replaceAll("-", "_").toUpperCase()}`;
        const key = option.replaceAll(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
        put("gyre.json", JSON.stringify({ [key]: path }));
        const ways = [
          { args: [`--${option}=${path}`], environment: {}, from: "" },
          { args: [], environment: { [variable]: path }, from: ` (from ${variable})` },
          {
            args: ["--config", "gyre.json"],
            environment: {},
            from: ` (from "${key}" in gyre.json)`,
          },
        ];
        for (const { args, environment, from } of ways.slice(0, option === "config" ? 2 : 3)) {
          const fresh = Object.assign(createFakePlatform(), {
            environment,
            stored: platform.stored,
            files: platform.files,
          });
          expect(await fresh.run("serve", ...args)).toBe(2);
          expect(fresh.errText()).toContain(
            `gyre serve: Cannot use --${option} ${JSON.stringify(path)}${from}: it `,
          );
          expect(fresh.errText()).toContain(why);
        }
      }
    },
  );

  test.each(ODD)("%j is refused by the other commands", async (path) => {
    for (const args of [
      ["dev", "--data", path],
      // These two read restore points from a bucket.
      ...(path.startsWith("s3:")
        ? []
        : [
            ["verify", path],
            ["restore", path, "--data", "new"],
          ]),
      ["restore", "backup", "--data", path],
      ["backup", "--data", path, "--to", "new"],
      ["backup", "--data", "data", "--to", path],
    ]) {
      const fresh = createFakePlatform();
      expect([args, await fresh.run(...args)]).toEqual([args, 2]);
      expect(fresh.errText()).toContain(`${JSON.stringify(path)}: it `);
    }
  });

  test("is used with a warning if it exists", async () => {
    const path = '"/srv/gyre"';
    put(path);
    Object.assign(platform.environment, { GYRE_DATA: path });
    expect(await platform.run("serve")).toBe(1);
    expect(started?.dataDirectory).toBe(path);
    expect(started?.warnings).toEqual([
      {
        event: "doubtful-path",
        fields: {
          given: '--data "\\"/srv/gyre\\"" (from GYRE_DATA)',
          why: "it has quotes around it, which `docker run --env-file` keeps",
        },
      },
    ]);
    expect(await platform.run("backup", "--data", path, "--to", "new")).toBe(1);
    expect(platform.errText()).toContain('warning: --data "\\"/srv/gyre\\""');
  });

  test("does not include unusual names that may be deliberate", async () => {
    for (const path of ["/srv/o'brien/my data", "./~", "a~", "C$/x", "été", "a:b", "-"]) {
      Object.assign(platform.environment, { GYRE_DATA: path });
      expect(await platform.run("serve")).toBe(1);
      expect(started).toMatchObject({ dataDirectory: path, warnings: [] });
    }
  });

  test("includes one below a suspicious directory", async () => {
    put("/srv/$new");
    expect(await platform.run("serve", "--data", "/srv/$new/a/1")).toBe(1);
    expect(started).toMatchObject({ dataDirectory: "/srv/$new/a/1" });
    expect(started?.warnings).toMatchObject([{ event: "doubtful-path" }]);
  });

  test("includes the empty one of an unset variable, which would resolve to the root", async () => {
    for (const args of [
      ["dev", "--data", ""],
      ["serve", "--data", ""],
      ["verify", ""],
    ])
      expect([args, await platform.run(...args)]).toEqual([args, 2]);
    expect(platform.stored.size).toBe(0);
  });
});

// Existing scripts and systemd units may keep a node's data at such a path.
describe("a node starts with a warning", () => {
  test("beside a cluster of gyre dev", async () => {
    put("data/dev.json");
    expect(await platform.run("serve", "--data", "data")).toBe(1);
    expect(started?.warnings).toMatchObject([{ event: "doubtful-path" }]);
    for (const args of [
      ["verify", "data"],
      ["backup", "--data", "data", "--to", "new"],
    ]) {
      expect(await platform.run(...args)).toBe(2);
      expect(platform.errText()).toMatch(new RegExp(`gyre ${args[0]}: Cannot use data: .*data/1`));
    }
  });

  test("and without one where GYRE_CONFIG is empty", async () => {
    Object.assign(platform.environment, { GYRE_CONFIG: "" });
    expect(await platform.run("serve")).toBe(1);
    expect(started).toMatchObject({ dataDirectory: "gyre-data", warnings: [] });
  });
});

describe("other values", () => {
  test.each([
    ["GYRE_REGION", '"eu"', "keeps. Write eu\n"],
    ["GYRE_REGION", "eu\r", "edited on Windows. Write eu\n"],
    ["GYRE_COPIES", "'3'", "keeps. Write 3\n"],
    ["GYRE_LISTEN", '"127.0.0.1:7070"', "keeps. Write 127.0.0.1:7070\n"],
    ["GYRE_LOG_LEVEL", "info\r", "Windows. Write info\n"],
    [
      "GYRE_JOIN",
      '""',
      "quotes around it, which `docker run --env-file` keeps, and nothing else\n",
    ],
  ])("%s=%j is refused with the cause", async (name, value, why) => {
    Object.assign(platform.environment, { [name]: value });
    expect(await platform.run("serve")).toBe(2);
    expect(platform.errText()).toContain(`${JSON.stringify(value)} (from ${name}), want `);
    expect(platform.errText()).toContain(why);
  });

  test.each([
    ["GYRE_URL", '"http://127.0.0.1:7070"', "keeps. Write http://127.0.0.1:7070\n"],
    ["GYRE_NAMESPACE", '"default"', "keeps. Write default\n"],
    ["GYRE_NAMESPACE", "default\r", "Windows. Write default\n"],
  ])("%s=%j is refused by the commands that read it", async (name, value, why) => {
    Object.assign(platform.environment, { [name]: value });
    expect(await platform.run("get", "key")).toBe(2);
    expect(platform.errText()).toContain(why);
  });

  test("a configuration file with the byte order mark of Windows is read", () => {
    const file = {
      path: "gyre.json",
      text: fileText("gyre.json", Buffer.from('\ufeff{"region": "eu"}\r\n')),
    };
    expect(resolveServeConfig({ flags: {}, environment: {}, file }).node.region).toBe("eu");
  });
});
