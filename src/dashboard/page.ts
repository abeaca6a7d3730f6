/**
 * The dashboard is one self-contained page, so it works where only this node is reachable. Its source is in app/. The
 * server puts the hashes of its script and style into the Content-Security-Policy.
 */
import { SCRIPT, STYLE } from "./bundle.ts";

export function dashboardPage(): {
  readonly html: string;
  readonly script: string;
  readonly style: string;
} {
  const head = `<meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1"><title>Gyre</title><link rel="icon" href="data:,"><style>${STYLE}</style>`;
  const body = `<noscript>The dashboard needs JavaScript.</noscript><div id="app"></div><script>${SCRIPT}</script>`;
  const html = `<!doctype html><html lang="en"><head>${head}</head><body>${body}</body></html>`;
  return { html, script: SCRIPT, style: STYLE };
}
