/** Where a repository of restore points keeps its objects. Names are relative, with `/` between folders. */
import type { CliFiles } from "../kit/platform.ts";

export interface Listing {
  readonly objects: readonly string[];
  readonly folders: readonly string[];
}

/** Every method throws an Error that names the place and the reason. */
export interface ObjectStore {
  /** As the user wrote it. */
  readonly name: string;
  /** Undefined if there is no such object. */
  get(name: string): Promise<Uint8Array | undefined>;
  /** The object appears whole or not at all, and is durable when this returns. */
  put(name: string, bytes: Uint8Array): Promise<void>;
  /** The names directly in the folder, in any order. Empty if there is no such folder. */
  list(folder: string): Promise<Listing>;
  /** A missing object is no error. */
  remove(name: string): Promise<void>;
  /** Does nothing unless the folder is empty. */
  removeFolder(folder: string): Promise<void>;
}

export function directoryStore(files: CliFiles, directory: string): ObjectStore {
  const pathOf = (name: string): string => `${directory}/${name}`;
  return {
    name: directory.replace(/(?<=.)\/+$/, ""),
    get: (name) => files.readBytes(pathOf(name)),
    put: async (name, bytes) => {
      const path = pathOf(name);
      await files.makeDirectory(path.slice(0, path.lastIndexOf("/")));
      await files.writeBytes(path, bytes, { secret: true });
    },
    list: async (folder) => {
      const entries = await files.list(pathOf(folder));
      return {
        objects: entries.filter(({ isFolder }) => !isFolder).map(({ name }) => name),
        folders: entries.filter(({ isFolder }) => isFolder).map(({ name }) => name),
      };
    },
    remove: (name) => files.remove(pathOf(name)),
    removeFolder: (folder) => files.removeEmptyDirectory(pathOf(folder)),
  };
}
