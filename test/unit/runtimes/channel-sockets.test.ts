import { describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connectChannel } from "../../../runtimes/startup/channel-sockets.ts";
import { systemClock } from "../../../runtimes/system/system-clock.ts";
import { utf8Encode } from "../../../src/core/base/bytes.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { ChannelError } from "../../../src/env/local-channel.ts";
import { sleep } from "../../../src/env/worker.ts";
import { ChannelEnd } from "../../../src/machine/channel/channel-end.ts";

const ECHO = 1;
const TEXT = utf8Encode("text");
const idOf = (index: number): NodeId => `node-${index}` as NodeId;

describe("the local channel over Unix domain sockets", () => {
  const ignore = (): void => undefined;
  const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const member = (index: number): ChannelEnd => {
    const clock = systemClock;
    const channel = new ChannelEnd({ index, count: 2, nodeId: idOf(index), clock, logger });
    channel.handle(ECHO, (bytes) => bytes);
    return channel;
  };
  const until = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) await sleep(systemClock, 5);
  };

  test.each([
    [0, 1],
    [1, 1],
    [0, 100],
  ])("members meet again after member %d restarts, in a name of %d bytes", async (index, bytes) => {
    const directory = mkdtempSync(join(tmpdir(), "g".repeat(bytes)));
    // What a killed member leaves behind.
    writeFileSync(join(directory, `${index}.sock`), "");
    const staying = member(1 - index);
    const sockets = await connectChannel(staying, directory);
    try {
      const large = new Uint8Array(2_000_000).map((_, at) => at % 251);
      for (let starts = 0; starts < 2; starts++) {
        const other = await connectChannel(member(index), directory);
        await until(() => staying.isReachable(index));
        const echoed = await staying.call(index, ECHO, large, 60_000);
        expect(Buffer.compare(echoed, large)).toBe(0);
        other.close();
        await until(() => !staying.isReachable(index));
        await expect(staying.call(index, ECHO, TEXT, 1)).rejects.toBeInstanceOf(ChannelError);
      }
    } finally {
      sockets.close();
      rmSync(directory, { recursive: true });
    }
  });
});
