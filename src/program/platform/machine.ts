/** What `gyre setup` needs of the machine. runtimes/cli/machine.ts implements it; tests fake it. */

/** How the running program is stored. */
export type StoredProgram =
  | { readonly kind: "executable"; readonly path: string }
  /** The npm package or a clone. `root` ends with a slash, and `command` runs it from any directory. */
  | { readonly kind: "package"; readonly root: string; readonly command: readonly string[] };

export interface Permissions {
  readonly mode: number;
  /** By default, that of the process. */
  readonly group?: string;
}

export interface InstalledFile extends Permissions {
  readonly path: string;
  readonly content: string | { readonly copyOf: string };
  /** Fail rather than replace a file of that name. */
  readonly isExclusive?: true;
}

export interface Certificate {
  /** PEM. */
  readonly cert: string;
  readonly key: string;
  /** The subject alternative names, for messages. */
  readonly names: string;
  /** The address that a node with this certificate advertises, or null if clients would refuse it there. */
  readonly url: string | null;
}

export interface FileEntry {
  /** The target, if the entry is a symbolic link. */
  readonly link?: string;
}

export interface Machine {
  readonly isRoot: boolean;
  readonly hostName: string;
  /** The IP addresses of all interfaces, without brackets. */
  readonly addresses: readonly string[];
  readonly program: StoredProgram;
  /** The IP addresses of a host name or an IP address. Empty if there are none. */
  resolve(host: string): Promise<readonly string[]>;
  /** With all links followed. Undefined if there is no such file or directory. */
  realPath(path: string): Promise<string | undefined>;
  /** Does not follow a link at the end of the path. Undefined if the entry is missing, or hidden from this user. */
  inspect(path: string): Promise<FileEntry | undefined>;
  /** Runs a program without a shell. Never rejects: `output` has its stdout and stderr, or why it did not run. */
  run(command: readonly string[]): Promise<{ readonly isOk: boolean; readonly output: string }>;
  /** True if the file exists with this content and these permissions. */
  isInstalled(file: InstalledFile): Promise<boolean>;
  /** Atomic and durable, whatever the umask is. Creates missing directories with mode 0755. Replaces a link itself. */
  install(file: InstalledFile): Promise<void>;
  /** Creates the directory if it is missing, and sets its permissions. */
  installDirectory(path: string, permissions: Permissions): Promise<void>;
  /** `url` is the node's default address. @throws Error with the cause, unless the files work and are valid now. */
  readCertificate(
    files: { readonly certFile: string; readonly keyFile: string },
    url: string,
  ): Promise<Certificate>;
}
