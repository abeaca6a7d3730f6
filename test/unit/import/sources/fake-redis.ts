/** The commands that an import sends to Redis, answered from a map, so that these tests need no redis-server. */
import type {
  RedisCommand,
  RedisConnection,
} from "../../../../src/program/platform/source-access.ts";

const PAGE_KEYS = 2;

export interface FakeKey {
  /** Without one, the key is a hash. */
  readonly value?: string;
  readonly expiresMs?: number;
}

export class FakeRedis {
  readonly keys = new Map<string, FakeKey>();
  /** The lines of INFO, by section. */
  readonly info: Record<string, readonly string[]> = { server: ["run_id:first"] };
  /** Replies that replace the usual ones, by command. */
  readonly replies = new Map<string, unknown>();
  /** Runs before each command, such as `GET a`. An exception breaks the connection. */
  before: (command: string) => void = () => undefined;
  #scanned: string[] = [];

  readonly connect = async (): Promise<RedisConnection> => ({
    send: async (commands) => commands.map((command) => bytesOf(this.#reply(command))),
    close: () => undefined,
  });

  #reply(command: RedisCommand): unknown {
    const [name = "", first = ""] = command.map((word) => Buffer.from(word).toString());
    this.before(`${name} ${first}`);
    if (this.replies.has(name)) return this.replies.get(name);
    const key = this.keys.get(first);
    switch (name) {
      case "INFO":
        return (this.info[first] ?? []).map((line) => `${line}\r\n`).join("");
      case "SCAN": {
        if (first === "0") this.#scanned = [...this.keys.keys()];
        const end = Number(first) + PAGE_KEYS;
        const page = this.#scanned.slice(Number(first), end);
        return [end < this.#scanned.length ? String(end) : "0", page];
      }
      case "TYPE":
        if (key === undefined) return "none";
        return key.value === undefined ? "hash" : "string";
      case "STRLEN":
        return key?.value?.length ?? 0;
      case "GET":
        return key?.value ?? null;
      case "PEXPIRETIME":
        return key === undefined ? -2 : (key.expiresMs ?? -1);
      default:
        return new Error(`ERR unknown command '${name}'`);
    }
  }
}

function bytesOf(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(bytesOf);
  return typeof reply === "string" ? new TextEncoder().encode(reply) : reply;
}
