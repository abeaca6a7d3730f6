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
