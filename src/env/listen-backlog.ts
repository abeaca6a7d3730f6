/**
 * Connections that wait in the kernel for a listener to accept them, so that a burst needs no second handshake
 * (docs/internals/admission.md). More: the kernel ignores them, and their clients try again after a second or longer.
 */
export const LISTEN_BACKLOG = 4096;
