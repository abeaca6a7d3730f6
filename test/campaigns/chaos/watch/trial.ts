/** Watches and mirrors of every kind of namespace, under the caller's faults. */
import { Scene } from "../atomic/scene.ts";
import type { Stage, TrialResult } from "../trial-command.ts";
import { Watched } from "./watched.ts";
import { NAMESPACES, type Namespace } from "./writers.ts";

export async function runTrial({
  urls,
  random,
  torment,
}: Omit<Stage, "health">): Promise<TrialResult> {
  const scene = new Scene(urls, random);
  await scene.createNamespaces(NAMESPACES);
  const all = Object.keys(NAMESPACES).map((name) => new Watched(scene, name as Namespace));
  try {
    for (const [at, watched] of all.entries()) {
      watched.addReader("changes", 2 * at);
      watched.addReader("mirror", 2 * at + 1);
      watched.addReader("roaming", 0);
    }
    await Promise.all(all.map((watched) => watched.synced()));
    const running = Promise.all(all.map((watched) => watched.run()));
    await torment(() => all.reduce((sum, { writers }) => sum + writers.acknowledged, 0));
    // These load the state that the faults have left.
    for (const watched of all) watched.addReader("mirror", 0);
    scene.isRunning = false;
    await running;
    const lines = await Promise.all(all.map((watched) => watched.check()));
    return {
      lines: [...lines, scene.errorLine, scene.excuseLine],
      violations: scene.violations,
      histories: new Map(all.map(({ namespace, history }) => [namespace, history])),
    };
  } finally {
    scene.isRunning = false;
    await Promise.all(all.map((watched) => watched.close()));
  }
}
