# Runs worker.js on workerd, with its KV binding served by Gyre. See docs/guides/cloudflare.md.
using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "worker.js", esModule = embed "worker.js")],
      compatibilityDate = "2026-07-01",
      bindings = [(name = "NOTES", kvNamespace = "gyre-notes")],
    )),

    # One such service for each binding. The Worker sees neither the address nor the token.
    (name = "gyre-notes", external = (
      address = "127.0.0.1:7070",
      http = (injectRequestHeaders = [
        # The namespace in Gyre.
        (name = "Gyre-Binding", value = "notes"),
        # A file next to this one, with "Bearer TOKEN" and no newline.
        (name = "Authorization", value = embed "authorization"),
      ]),
    )),
  ],

  sockets = [(name = "http", address = "127.0.0.1:8787", http = (), service = "main")],
);
