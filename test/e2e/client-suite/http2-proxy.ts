/** The examples of deploy/ as TLS proxies that offer HTTP/2, in front of the relays. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { connect } from "node:tls";
import { makeAuthority, makeCertificate } from "../../support/certificates.ts";
import { freePorts } from "../../support/harness/ports.ts";
import { until } from "../../support/harness/requests.ts";

export const PROXY_NAMES = ["nginx", "Caddy"] as const;
export type ProxyName = (typeof PROXY_NAMES)[number];

export interface Http2Proxy {
  /** It passes a request on unchanged, to the port of loopback that the first segment of its path names. */
  readonly url: string;
  /** The versions of HTTP that requests have come with. */
  protocols(): readonly string[];
  close(): Promise<unknown>;
}

const DEPLOY = resolve(import.meta.dirname, "../../../deploy");
const ACCESS_LOG = "access.log";

/** Returns the file of the authority that signs the proxies' certificate. */
export function makeProxyCertificate(directory: string): string {
  makeAuthority(directory, "proxy-ca");
  makeCertificate(directory, "proxy", "proxy-ca", {}, "IP:127.0.0.1");
  return join(directory, "proxy-ca.pem");
}

function example(name: string, edits: Record<string, string>): string {
  return Object.entries(edits).reduce(
    (text, [before, after]) => {
      if (!text.includes(before)) throw new Error(`deploy/${name} lacks "${before}"`);
      return text.replaceAll(before, () => after);
    },
    readFileSync(join(DEPLOY, name), "utf8"),
  );
}

const COMMANDS: Record<ProxyName, (home: string, pem: string, port: number) => string[]> = {
  nginx: (home, pem, port) => {
    const site = example("nginx.conf", {
      "listen 443": `listen 127.0.0.1:${port}`,
      "/etc/nginx/gyre": pem,
      "/var/log/nginx/gyre.log": `${home}/${ACCESS_LOG}`,
      "location / {": "location ~ ^/(?<relay>[0-9]+)/ {",
      "proxy_pass http://gyre;": "proxy_pass http://127.0.0.1:$relay;",
    });
    const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
      .map((what) => `${what}_temp_path ${home}/${what};`)
      .join("\n");
    // Connections end after a few requests, as they do after 1,000 by default.
    const http = `access_log ${home}/${ACCESS_LOG}; keepalive_requests 5; ${temporary} ${site}`;
    const main = `daemon off; master_process off; pid ${home}/pid; error_log stderr crit;`;
    writeFileSync(
      join(home, "main.conf"),
      `${main} events { worker_connections 1000; } http { ${http} }`,
    );
    const program = existsSync("/usr/sbin/nginx") ? "/usr/sbin/nginx" : "nginx";
    return [program, "-p", home, "-e", "stderr", "-c", join(home, "main.conf")];
  },
  Caddy: (home, pem, port) => {
    // Without ACME and the admin endpoint, Caddy contacts nobody.
    const options = `admin off\nauto_https off\ndefault_bind 127.0.0.1\nhttps_port ${port}`;
    const config = example("Caddyfile", {
      "\n{\n": `\n{\n${options}\n`,
      "gyre.example, https:// {": `https:// {\nbind 127.0.0.1\ntls ${pem}.pem ${pem}.key`,
      "127.0.0.1:7070": "127.0.0.1:{http.request.uri.path.0}",
      "\n\tlog\n": `\nlog {\noutput file ${home}/${ACCESS_LOG}\n}\n`,
    });
    writeFileSync(join(home, "Caddyfile"), config);
    return ["caddy", "run", "--config", join(home, "Caddyfile"), "--adapter", "caddyfile"];
  },
};

/** REQUIRES: `makeProxyCertificate(directory)`. */
export async function startHttp2Proxy(name: ProxyName, directory: string): Promise<Http2Proxy> {
  const home = join(directory, name);
  mkdirSync(home);
  const [port = 0] = await freePorts(1);
  const [program = "", ...args] = COMMANDS[name](home, join(directory, "proxy"), port);
  const env = { PATH: process.env["PATH"], HOME: home };
  const child = spawn(program, args, { stdio: ["ignore", "ignore", "pipe"], env });
  let output = "";
  child.stderr.on("data", (bytes) => {
    output += bytes;
  });
  const ended = once(child, "close").catch((error) => {
    output += error;
  });
  const close = (): Promise<unknown> => {
    child.kill("SIGKILL");
    return ended;
  };
  const ca = readFileSync(join(directory, "proxy-ca.pem"));
  const offersHttp2 = async (): Promise<true | undefined> => {
    if (child.exitCode !== null) throw new Error(`${name} has ended:\n${output}`);
    const socket = connect({ host: "127.0.0.1", port, ca, ALPNProtocols: ["http/1.1", "h2"] });
    await once(socket, "secureConnect").catch(() => undefined);
    const { alpnProtocol } = socket;
    socket.destroy();
    return alpnProtocol === "h2" || undefined;
  };
  await until(`${name} to offer HTTP/2`, offersHttp2).catch(async (error) => {
    await close();
    throw error;
  });
  const protocols = (): string[] => [
    ...new Set(readFileSync(join(home, ACCESS_LOG), "utf8").match(/HTTP\/\d\.\d/g)),
  ];
  return { url: `https://127.0.0.1:${port}`, protocols, close };
}
