/** Builds the release's image on a stand-in base, and runs it with the restrictions of compose.yaml. Nothing is pulled. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import type { Guest } from "./guest.ts";

const KEY = "127.0.0.1:7070/v1/kv/default/kept";

export function runImage(guest: Guest): void {
  guest.must(`docker import /opt/slim.tar debian:bookworm-slim
    mkdir image; cp /opt/payload/release/{Dockerfile,LICENSES.txt,sbom.cdx.json,gyre-*-node-*} image
    chmod 0644 image/*; docker build --network none --tag gyre image`);
  const sizes =
    "docker image inspect -f '{{.Size}}' gyre debian:bookworm-slim; stat -c %s image/gyre-*";
  const [image = 0, base = 0, program = 0] = guest.must(sizes).split("\n").map(Number);
  assert.equal(Math.round((image - base) / program), 1, "The image must hold the executable once");

  const compose = readFileSync(new URL("../../../deploy/compose.yaml", import.meta.url), "utf8");
  const [tmpfs] = parse(compose, { merge: true }).services["eu-1"].tmpfs;
  const start = `docker run --detach --name node --pull never --network host --health-interval 20s --volume data:/data \\
    --read-only --cap-drop ALL --security-opt no-new-privileges --tmpfs ${tmpfs} gyre`;
  guest.must(start);
  guest.awaitReady();
  guest.must(`curl -fsS -X PUT -d stored ${KEY}`);
  guest.until("docker inspect -f '{{.State.Health.Status}}' node | grep -x healthy");
  const log = guest.must("docker logs node 2>&1");
  assert.match(log, /better-sqlite3/);
  assert.doesNotMatch(log, /node:sqlite/);
  assert.equal(
    guest.must("docker stop --time 60 node >&2; docker wait node; docker rm node >&2"),
    "0",
  );
  guest.must(start);
  guest.awaitReady();
  assert.equal(guest.must(`curl -fsS ${KEY}; docker rm --force node >&2`), "stored");
}
