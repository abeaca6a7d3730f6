/** A repository with points at chosen times, for tests that need no cluster. Their parts hold no entries. */

import { newPointId, type Point } from "../../src/backup/repository/point.ts";
import { Repository } from "../../src/backup/repository/repository.ts";
import { utf8Encode } from "../../src/core/base/bytes.ts";
import { createFakePlatform, type FakePlatform } from "./cli-platform.ts";
import { FakeS3 } from "./fake-s3.ts";

export const DAY_MS = 86_400_000;
export const NOW_MS = Date.parse("2026-03-01T00:00:00Z");

export class MadeUpPoints {
  readonly s3: FakeS3 = new FakeS3();
  readonly platform: FakePlatform = createFakePlatform();
  readonly repository: Repository;
  machineMs: number = NOW_MS;
  bucketMs: number = NOW_MS;

  constructor(place = "s3://bucket/p") {
    this.s3.attach(this.platform);
    this.s3.intercept = (_, serve) => this.dated(serve());
    Object.assign(this.platform.clock, { wallMs: () => this.machineMs });
    const options = { retryBudgetMs: 0, stallMs: 120_000, isStopped: () => false };
    this.repository = new Repository(this.platform, place, options);
  }

  dated(response: Response): Response {
    response.headers.set("date", new Date(this.bucketMs).toUTCString());
    return response;
  }

  /** A point that began `daysAgo`, and took a second. */
  async add(daysAgo: number, parent?: Point, more: Partial<Point> = {}): Promise<Point> {
    const point = await this.addUnfinished(daysAgo, parent, more);
    await this.repository.writeManifest(point);
    return point;
  }

  async addUnfinished(daysAgo: number, parent?: Point, more: Partial<Point> = {}): Promise<Point> {
    const startedAtMs = NOW_MS - daysAgo * DAY_MS;
    const id = newPointId(this.platform, startedAtMs);
    const head = { id, generation: parent?.generation ?? id, recipients: [] };
    const content = utf8Encode('{"namespaces":[],"tokens":[],"gaps":[]}');
    await this.repository.mark("cluster");
    return {
      gyre: "restore point",
      version: 1,
      cluster: "cluster",
      ...head,
      parent: parent?.id ?? null,
      startedAtMs,
      finishedAtMs: startedAtMs + 1000,
      fullAtMs: parent?.fullAtMs ?? startedAtMs,
      forced: 0,
      starts: [],
      positions: null,
      entries: 0,
      gaps: 0,
      parts: [],
      ...more,
      catalog: await this.repository.writePart(head, "catalog", content),
    };
  }

  /** The generations that have parts, oldest first. */
  async left(): Promise<string[]> {
    return (await this.repository.generations("parts")).reverse();
  }
}
