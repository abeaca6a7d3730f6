/** The runtime's own Response. @hono/node-server replaces the global with a class that Bun.serve rejects. */
export const NativeResponse = original(Response);

function original(given: typeof Response): typeof Response {
  const parent = Object.getPrototypeOf(given) as typeof Response;
  // A base class inherits from Function.prototype, which in Jest is that of another realm.
  return Object.hasOwn(parent, "prototype") ? original(parent) : given;
}

export function toNative(response: Response): Response {
  if (response.constructor === NativeResponse) return response;
  const { body, status, headers } = response;
  return new NativeResponse(body, { status, headers });
}
