/**
 * Stands in for systemctl on a machine of machines.ts. It reads the installed unit and its drop-ins as of the last
 * daemon-reload. It runs ExecStart as the unit's fixed user, with the unit's environment,
 * credentials, groups, state directory and umask. It applies none of the sandbox settings, and restarts nothing.
 */
import { execFileSync, spawn } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const STATE = "/run/stand-in";
const [verb = "", name = ""] = process.argv.slice(2);
const unit = `${STATE}/units/${name}.service`;
const pidFile = `${STATE}/${name}.pid`;
const credentials = `/run/credentials/${name}.service`;

function settings(key: string): string[] {
  const dropIns = existsSync(`${unit}.d`) ? readdirSync(`${unit}.d`).sort() : [];
  return [
    unit,
    ...dropIns.filter((file) => file.endsWith(".conf")).map((file) => `${unit}.d/${file}`),
  ]
    .flatMap((file) => readFileSync(file, "utf8").split("\n"))
    .filter((line) => line.startsWith(`${key}=`))
    .map((line) =>
      line
        .slice(key.length + 1)
        .replaceAll("%S", "/var/lib")
        .replaceAll("%p", name)
        .replaceAll("%n", `${name}.service`),
    );
}

function runningPid(): number | undefined {
  try {
    const pid = Number(readFileSync(pidFile, "utf8"));
    return /\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8")) ? undefined : pid;
  } catch {
    return undefined;
  }
}

async function stop(): Promise<void> {
  const pid = runningPid();
  if (pid !== undefined) process.kill(pid, "SIGTERM");
  while (runningPid() !== undefined) await sleep(20);
  rmSync(pidFile, { force: true });
}

function start(): void {
  if (runningPid() !== undefined) return;
  const user = settings("User").at(-1);
  if (user === undefined) throw new Error("The unit has no fixed user");
  process.umask(0o022);
  mkdirSync(credentials, { recursive: true });
  for (const [id, file = ""] of settings("LoadCredential").map((each) => each.split(":")))
    copyFileSync(file, `${credentials}/${id}`);
  const state = `/var/lib/${settings("StateDirectory").at(-1)}`;
  mkdirSync(state, { recursive: true });
  chmodSync(state, Number.parseInt(settings("StateDirectoryMode").at(-1) ?? "755", 8));
  execFileSync("chown", ["-R", `${user}:${user}`, state, credentials]);
  const files = settings("EnvironmentFile")
    .filter((file) => !file.startsWith("-") || existsSync(file.slice(1)))
    .map((file) => file.replace(/^-/, ""));
  const variables = [
    ...settings("Environment").flatMap((line) => line.split(" ")),
    ...files.flatMap((file) => readFileSync(file, "utf8").match(/^\w+=.*/gm) ?? []),
  ];
  const groups = [user, ...settings("SupplementaryGroups")].join();
  const identity = [`--reuid=${user}`, `--regid=${user}`, `--groups=${groups}`, "--no-new-privs"];
  const expand = (_: string, key: string): string =>
    variables.findLast((each) => each.startsWith(`${key}=`))?.slice(key.length + 1) ?? "";
  const command =
    settings("ExecStart")
      .at(-1)
      ?.replaceAll(/\$\{(\w+)\}/g, expand)
      .split(" ") ?? [];
  const log = openSync(`${STATE}/${name}.log`, "a");
  process.umask(Number.parseInt(settings("UMask").at(-1) ?? "022", 8));
  const child = spawn("setpriv", [...identity, "env", "-i", ...variables, ...command], {
    cwd: "/",
    detached: true,
    stdio: ["ignore", log, log],
  });
  writeFileSync(pidFile, String(child.pid));
  child.unref();
}

switch (verb) {
  case "--version":
    console.log("systemd 252 (stand-in)");
    break;
  case "daemon-reload":
    rmSync(`${STATE}/units`, { recursive: true, force: true });
    for (const root of ["/run", "/etc"])
      cpSync(`${root}/systemd/system`, `${STATE}/units`, { recursive: true });
    break;
  case "enable":
  case "reset-failed":
    process.exitCode = existsSync(unit) ? 0 : 1;
    break;
  case "is-active":
    if (runningPid() === undefined) process.exitCode = 3;
    if (!existsSync(pidFile)) console.log("inactive");
    else console.log(runningPid() === undefined ? "failed" : "active");
    break;
  case "stop":
    await stop();
    break;
  case "disable":
    // It is followed by --now.
    for (const each of process.argv.slice(4)) execFileSync("systemctl", ["stop", each]);
    break;
  case "restart":
    await stop();
    start();
    break;
  case "start":
    start();
    break;
  default:
    throw new Error(`The stand-in for systemctl has no ${verb}`);
}
