import { afterEach, expect, test } from "bun:test";
import { existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode } from "../../../runtimes/embedded.ts";
import { nameDiskFault } from "../../../runtimes/system/disk-fault.ts";
import { VolumeMonitor } from "../../../runtimes/system/volume-monitor.ts";
import { VolumeProbe } from "../../../runtimes/system/volume-probe.ts";
import { DiskFaultError } from "../../../src/env/files.ts";
import { IDENTITY_FILES } from "../../../src/storage/directory/identity-file.ts";
import { freePorts } from "../../support/harness/ports.ts";
import { type TemporaryDirectory, temporaryDirectory } from "../../support/sqlite-drivers.ts";

/** A read at its start fails with EIO, since nothing is mapped there. */
const UNREADABLE = "/proc/self/mem";
const directories: TemporaryDirectory[] = [];
afterEach(() => {
  for (const directory of directories.splice(0)) directory.remove();
});

function newDirectory(): string {
  const directory = temporaryDirectory();
  directories.push(directory);
  return directory.path;
}

function monitored(probe: (reads: boolean) => Promise<void>) {
  const events: string[] = [];
  const log = (event: string): void => void events.push(event);
  const logger = { debug: log, info: log, warn: log, error: log };
  const monitor = new VolumeMonitor({ logger, probe });
  const check = async (times: number): Promise<string | null> => {
    for (let done = 0; done < times; done++) {
      await monitor.step();
      await new Promise((resolve) => setImmediate(resolve));
    }
    return monitor.fault;
  };
  return { events, check };
}

const failure = (): Promise<void> => Promise.reject(new DiskFaultError("EIO"));

test("a volume is dead after three errors in a row, until it works again", async () => {
  let isFailing = true;
  const { events, check } = monitored(() => (isFailing ? failure() : Promise.resolve()));
  expect(await check(2)).toBeNull();
  isFailing = false;
  await check(1);
  isFailing = true;
  expect([await check(2), await check(1), await check(30)]).toEqual([null, "EIO", "EIO"]);
  isFailing = false;
  expect([await check(1), events]).toEqual([null, ["disk-failing", "disk-failing-over"]]);
});

test("a dead device is found although the file system responds from memory", async () => {
  const { events, check } = monitored((reads) => (reads ? failure() : Promise.resolve()));
  expect([await check(7), await check(20), events]).toEqual(["EIO", "EIO", ["disk-failing"]]);
});

test("a volume that hangs is dead after 15 checks, and occupies one thread", async () => {
  const { promise, resolve } = Promise.withResolvers<void>();
  let probes = 0;
  const { check } = monitored(() => {
    probes++;
    return promise;
  });
  expect([await check(15), await check(1)]).toEqual([null, "no response for 15 s or more"]);
  expect([await check(30), probes]).toEqual(["no response for 15 s or more", 1]);
  resolve();
  expect(await check(1)).toBeNull();
});

test("another error goes to the worker's log, and is no dead volume", async () => {
  const { events, check } = monitored(() => Promise.reject(new Error("EACCES")));
  await check(1);
  await expect(check(1)).rejects.toThrow("EACCES");
  expect(events).toEqual([]);
});

test("only the errors of a failed volume are disk faults", () => {
  const isFault = (code: string): boolean =>
    nameDiskFault(Object.assign(new Error(code), { code })) instanceof DiskFaultError;
  const codes = ["EIO", "ESTALE", "ENOTCONN", "ENOENT", "EMFILE", "EACCES", "ENOSPC"];
  expect(codes.filter(isFault)).toEqual(["EIO", "ESTALE", "ENOTCONN"]);
});

test.skipIf(!existsSync("/proc/self/mem"))(
  "a probe fails only if no file can be read",
  async () => {
    const path = newDirectory();
    symlinkSync(UNREADABLE, join(path, "bad"));
    writeFileSync(join(path, "good"), "text");
    await new VolumeProbe(path, ["bad", "good"]).read();
    await new VolumeProbe(path, ["missing"]).read();
    await expect(new VolumeProbe(path, ["bad", "bad"]).read()).rejects.toThrow(DiskFaultError);
  },
);

test("a probe reports the space as of its last look, without asking the disk", async () => {
  const path = newDirectory();
  const probe = new VolumeProbe(path, []);
  await probe.examine();
  rmSync(path, { recursive: true });
  expect(probe.space().bytes).toBeGreaterThan(0);
});

test.skipIf(!existsSync("/proc/self/mem"))(
  "an idle node on a dead volume is not ready, and says why, until the volume is back",
  async () => {
    const data = join(newDirectory(), "data");
    const [port] = await freePorts(1);
    const node = await createNode({ data, peerListen: `127.0.0.1:${port}`, open: true });
    const readyzWith = async (status: number): Promise<string> => {
      for (;;) {
        const response = await node.fetch(new Request("http://localhost/readyz"));
        if (response.status === status) return await response.text();
        await sleep(100);
      }
    };
    try {
      await node.ready();
      await node.client().put("k", "v");
      const saved = IDENTITY_FILES.map((name) => join(data, name)).map((path) => {
        const bytes = readFileSync(path);
        rmSync(path);
        symlinkSync(UNREADABLE, path);
        return { path, bytes };
      });
      expect(await readyzWith(503)).toContain("the disk of the data directory fails");
      for (const { path, bytes } of saved) {
        rmSync(path);
        writeFileSync(path, bytes);
      }
      await readyzWith(200);
    } finally {
      await node.close();
    }
  },
);
