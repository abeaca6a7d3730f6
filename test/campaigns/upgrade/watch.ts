/** Readers that stay through an upgrade. The checks are those of `npm run campaign -- chaos-watch`. */
import { Scene } from "../chaos/atomic/scene.ts";
import { Watched } from "../chaos/watch/watched.ts";
import { NAMESPACES } from "../chaos/watch/writers.ts";

export class UpgradeWatch {
  readonly #scene: Scene;
  readonly #watched: Watched;
  readonly #writing: Promise<unknown>;

  static async start(urls: readonly string[], slowdown: number): Promise<UpgradeWatch> {
    const scene = new Scene(urls, Math.random);
    scene.slowdown = slowdown;
    await scene.createNamespaces({ plain: NAMESPACES.plain });
    return new UpgradeWatch(scene);
  }

  private constructor(scene: Scene) {
    this.#scene = scene;
    this.#watched = new Watched(scene, "plain");
    this.#watched.addReader("mirror", scene.urls.length - 1);
    this.#writing = this.#watched.run();
  }

  /** Adds a reader, and waits until all are current. */
  async checkProgress(): Promise<void> {
    this.#watched.addReader("roaming", 0);
    await this.#watched.synced();
  }

  /** Stops the writers, and returns all faults. */
  async finish(): Promise<string[]> {
    this.#scene.isRunning = false;
    await this.#writing;
    await this.#watched.check();
    await this.close();
    return this.#scene.violations.map(
      ({ checker, key, text }) => `watch: ${checker}, ${key}: ${text}`,
    );
  }

  close(): Promise<void> {
    this.#scene.isRunning = false;
    return this.#watched.close();
  }
}
