/** Where the units in deploy/ expect things. */

export const EXECUTABLE = "/usr/local/bin/gyre";
export const OPTIONS_FILE = "/etc/gyre/gyre.env";
export const SECRET_FILE = "/etc/gyre/cluster-secret";
export const DATA_DIRECTORY = "/var/lib/gyre";
export const UNIT_DIRECTORY = "/etc/systemd/system";
export const HTTPS_DROP_IN = `${UNIT_DIRECTORY}/gyre.service.d/https.conf`;
export const HTTPS_DIRECTORY = "/etc/gyre/https";
export const CERT_FILE = `${HTTPS_DIRECTORY}/fullchain.pem`;
export const KEY_FILE = `${HTTPS_DIRECTORY}/privkey.pem`;
/** Holds the data of a unit without the drop-in gyre-user.conf. `DATA_DIRECTORY` is then a link to it. */
export const PRIVATE_DIRECTORY = "/var/lib/private/gyre";
/** Shows a disk that is mounted at or above `PRIVATE_DIRECTORY` at `DATA_DIRECTORY` too. */
export const BIND_UNIT = `${UNIT_DIRECTORY}/var-lib-gyre.mount`;
export const WAIT_UNIT = `${UNIT_DIRECTORY}/gyre-disk@.service`;

export type UnitName = "gyre" | "gyre-backup";

/** The number sorts a drop-in before the operator's, whose settings therefore win. */
export const userDropIn = (unit: UnitName): string =>
  `${UNIT_DIRECTORY}/${unit}.service.d/10-user.conf`;
export const DISK_DROP_IN = `${UNIT_DIRECTORY}/gyre.service.d/10-disk.conf`;
export const CORES_DROP_IN = `${UNIT_DIRECTORY}/gyre.service.d/10-cores.conf`;
/** Gone after a reboot. It sorts last, because no setting of the operator's may lift its time limit. */
export const REPLACE_DROP_IN = "/run/systemd/system/gyre.service.d/zz-replace.conf";
export const OWN_DROP_INS: readonly string[] = [
  userDropIn("gyre"),
  userDropIn("gyre-backup"),
  DISK_DROP_IN,
  CORES_DROP_IN,
  REPLACE_DROP_IN,
];
