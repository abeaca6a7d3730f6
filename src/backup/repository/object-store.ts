/** Where a repository of restore points keeps its objects. Names are relative, with `/` between folders. */
import type { CliFiles } from "../../program/platform/platform.ts";

export interface Listing {
  readonly objects: readonly string[];
  readonly folders: readonly string[];
}

/** What a listing tells of an object. */
export interface ObjectFacts {
  /** Undefined if the server does not tell. */
  readonly bytes: number | undefined;
  /** Changes when the object is replaced or archived. Undefined in a directory. */
  readonly tag: string | undefined;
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
  /** The objects directly in the folder, by name. */
  inspect(folder: string): Promise<ReadonlyMap<string, ObjectFacts>>;
  /** The server's clock at its last response. Undefined if it has told none, and for a directory. */
  timeMs(): number | undefined;
  /** A missing object is no error. */
  remove(name: string): Promise<void>;
  /** Set once a removal has only hidden its object, as in a bucket with versioning. */
  readonly keepsVersions?: boolean;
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
    inspect: async (folder) => {
      const facts = new Map<string, ObjectFacts>();
      for (const { name, isFolder } of await files.list(pathOf(folder))) {
        const bytes = isFolder ? undefined : await files.sizeBytes(pathOf(`${folder}/${name}`));
        if (bytes !== undefined) facts.set(name, { bytes, tag: undefined });
      }
      return facts;
    },
    timeMs: () => undefined,
    remove: (name) => files.remove(pathOf(name)),
    removeFolder: (folder) => files.removeEmptyDirectory(pathOf(folder)),
  };
}
