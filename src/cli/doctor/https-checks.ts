/** The checks of the certificates that members show to HTTPS clients. */
import { nameOf } from "../kit/links.ts";
import { isoTime } from "../kit/output.ts";
import type { NodeView } from "../kit/views.ts";
import type { Examined, Finding } from "./finding.ts";

const DAY_MS = 86_400_000;
/** The same thresholds as in deploy/monitoring/alerts.yaml. */
const LEFT_MS = { warning: 14 * DAY_MS, serious: 3 * DAY_MS } as const;

export function httpsFindings({ members, nowMs }: Examined): Finding[] {
  return members
    .filter(({ state }) => state !== "down")
    .flatMap((node) => [expiry(node, nowMs) ?? [], refusedFiles(node) ?? []].flat());
}

function expiry(node: NodeView, nowMs: number): Finding | null {
  const atMs = node.https?.expiresAtMs;
  if (atMs === undefined || atMs - nowMs >= LEFT_MS.warning) return null;
  return {
    check: "certificates",
    severity: atMs - nowMs < LEFT_MS.serious ? "serious" : "warning",
    problem: `The HTTPS certificate of ${nameOf(node)} ${atMs < nowMs ? "expired" : "expires"} at ${isoTime(atMs)}`,
    advice:
      "Replace the files of --https-cert and --https-key, which needs no restart: see docs/operations/https.md. If certbot issues them, on that machine:",
    command: "certbot renew",
  };
}

function refusedFiles(node: NodeView): Finding | null {
  if (node.https?.isReloadRefused !== true) return null;
  return {
    check: "certificates",
    severity: "serious",
    problem: `The HTTPS certificate files of ${nameOf(node)} are unusable, so a restart would fail or lock out its clients`,
    advice: "It still serves the previous certificate. Its log says why, on that machine:",
    command: "journalctl --unit 'gyre*' --grep https-certificate-refused",
  };
}
