import { expect, test } from "bun:test";
import { OPTIONS_FILE, SECRET_FILE } from "../../../src/setup/paths.ts";
import { createFakeHost, expectRefusal, type FakeHost } from "../../support/cli-machine.ts";

const FIRST = ["--peers", "10.0.0.1", "--region", "eu"];
const FOLDER = "systemd/system/gyre.service.d";

function hostWith(settings: string): FakeHost {
  const host = createFakeHost();
  host.write(`/etc/${FOLDER}/override.conf`, `[Service]\n${settings}\n`);
  return host;
}

test.each([
  "Environment=GYRE_LISTEN=127.0.0.1:8000",
  'Environment = "A=b c" \\\r\n# a comment\r\n  GYRE_LISTEN="127.0.0.1:8000"\r\n;Environment=GYRE_LISTEN=x',
  "EnvironmentFile=-%E/%p/more.env\nEnvironment=GYRE_LISTEN=127.0.0.1:1",
  `Environment=PORT=8000\nExecStart=\nExecStart=/usr/local/bin/gyre serve --wait-for-co-owners --listen=127.0.0.1:\${PORT}`,
])("setup finds a node whose drop-in has %j", async (settings) => {
  const host = hostWith(settings);
  host.write("/etc/gyre/more.env", "GYRE_LISTEN=127.0.0.1:8000\n");
  for (const path of [
    `/run/${FOLDER}/override.conf`,
    `/run/${FOLDER}/a.conf`,
    `/etc/${FOLDER}/z.conf.old`,
  ])
    host.write(path, "[Service]\nEnvironment=GYRE_LISTEN=127.0.0.1:2\n");
  host.platform.servers.clear();
  host.platform.servers.set("http://127.0.0.1:8000", () => Promise.resolve(Response.json({})));
  expect(await host.setup(...FIRST)).toBe(0);
});

test("no default of setup overrides a drop-in, and a flag that a drop-in overrides is refused", async () => {
  const host = hostWith(
    "Environment=GYRE_HEALTH_LISTEN=10.0.0.1:9\nExecStart=\nExecStart=gyre serve --zone rack",
  );
  await expectRefusal(host, () => host.setup(...FIRST, "--zone", "a"), "a drop-in overrides it");
  expect(await host.setup(...FIRST)).toBe(0);
  expect(host.text(OPTIONS_FILE)).not.toMatch(/ZONE|HEALTH/);
  expect(host.platform.errText()).toContain("zone rack");
});

test("the secret and the user are those that a drop-in names", async () => {
  const host = hostWith("LoadCredential=cluster-secret:/srv/secret\nUser=store");
  await expectRefusal(host, () => host.setup(...FIRST), "There is no /srv/secret");
  host.write("/srv/secret", "12".repeat(32));
  expect([await host.setup(...FIRST), host.platform.stored.has(SECRET_FILE)]).toEqual([0, false]);
  expect(host.platform.outText()).toContain("12".repeat(32));
  expect(host.commands.join("\n")).toMatch(/useradd .* store$/m);
});
