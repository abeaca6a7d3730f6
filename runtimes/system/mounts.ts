/** Finds the mount that holds a path, on Linux. */

/** A line of /proc/self/mountinfo; see proc(5). */
export interface Mount {
  readonly id: string;
  readonly parent: string;
  readonly device: string;
  /** The directory of the file system that appears at `point`. */
  readonly root: string;
  readonly point: string;
  readonly type: string;
  readonly options: readonly string[];
}

export function parseMounts(mountinfo: string): Mount[] {
  return mountinfo.split("\n").filter(Boolean).map(parseMount);
}

function parseMount(line: string): Mount {
  const fields = line.split(" ").map(unescapeField);
  const [id = "", parent = "", device = "", root = "", point = ""] = fields;
  const [type = "", , options = ""] = fields.slice(fields.indexOf("-") + 1);
  return { id, parent, device, root, point, type, options: options.split(",") };
}

/** The tables of mounts write a space as `\040`. */
export function unescapeField(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, octal) =>
    String.fromCharCode(Number.parseInt(octal, 8)),
  );
}

/** The longest mount point would not do: the list includes mounts that a later one has covered. */
export function visibleMount(path: string, mounts: readonly Mount[]): Mount | undefined {
  const above = mounts
    .filter(({ point }) => point === "/" || `${path}/`.startsWith(`${point}/`))
    .sort((a, b) => a.point.length - b.point.length);
  const descend = (mount: Mount): Mount => {
    const child = above.find((one) => one !== mount && one.parent === mount.id);
    return child === undefined ? mount : descend(child);
  };
  return above[0] && descend(above[0]);
}
