// An ordinary Worker that keeps notes for 30 days: PUT, GET and DELETE /NAME, and GET / for a page of names.
const TTL_SECONDS = 30 * 24 * 3600;

async function handle(request, notes) {
  const { pathname, searchParams } = new URL(request.url);
  if (pathname === "/" && request.method === "GET") {
    return Response.json(await notes.list({ cursor: searchParams.get("cursor") }));
  }
  switch (request.method) {
    case "GET": {
      const note = await notes.get(pathname);
      return new Response(note ?? "No such note\n", { status: note === null ? 404 : 200 });
    }
    case "PUT":
      await notes.put(pathname, await request.text(), { expirationTtl: TTL_SECONDS });
      return new Response(null, { status: 204 });
    case "DELETE":
      await notes.delete(pathname);
      return new Response(null, { status: 204 });
    default:
      return new Response(null, { status: 405, headers: { allow: "GET, PUT, DELETE" } });
  }
}

// biome-ignore lint/style/noDefaultExport: a Worker's handlers are its default export.
export default { fetch: (request, env) => handle(request, env.NOTES) };
