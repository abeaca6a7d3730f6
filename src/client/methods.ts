/** The methods of a client and of a session: each checks its arguments, sends a request and reads the response. */

import { runBatch } from "./batch.ts";
import { checkDelete, checkFunction, checkList, checkWrite, wrongType } from "./checks.ts";
import { type Defaults, neededKind } from "./defaults.ts";
import type { HttpResponse } from "./http.ts";
import { withInherited } from "./inherited.ts";
import { inNamespace, makeNamespace } from "./namespaces.ts";
import { listRequest, pagesOf } from "./pages.ts";
import { type ChangeQuery, changeRequest } from "./posts.ts";
import type { Requester } from "./request.ts";
import {
  liveValues,
  readGetResponse,
  readJson,
  readStream,
  readSum,
  readTaken,
  readTouched,
  readUnchanged,
  readWritten,
} from "./responses.ts";
import { SessionRequester } from "./session.ts";
import type {
  AddOptions,
  AddResult,
  BatchOperation,
  BatchOptions,
  BatchResult,
  CallOptions,
  Changed,
  ConditionalReadOptions,
  GetResult,
  GyreClient,
  GyreSession,
  GyreStream,
  GyreValue,
  ListedKey,
  ListOptions,
  ListPage,
  Namespace,
  NamespaceOptions,
  PutOptions,
  PutValue,
  ReadOptions,
  TakenValue,
  TouchOptions,
  TouchResult,
  Unchanged,
  UpdateOptions,
  UpdateResult,
  WriteOptions,
  WriteResult,
} from "./types.ts";
import { BYTES, json, type Updater, updateKey } from "./update.ts";
import { isStream, type Outgoing, Upload } from "./upload.ts";
import { openMirror } from "./watch/mirror.ts";
import type { MirrorOptions, OpenMirror, WatchEvent, WatchOptions } from "./watch/types.ts";
import { type WatchContext, watch } from "./watch/watch.ts";
import {
  type ByteStream,
  type Bytes,
  encodeMetadata,
  hasTag,
  keyPath,
  toBytes,
  withQuery,
} from "./wire.ts";
import { longTimeoutMs, writeHeaders } from "./writes.ts";

interface GetMode {
  readonly ifNoneMatch?: string | undefined;
  readonly streamed?: true;
  readonly forUpdate?: true;
}

export class Client implements GyreClient {
  readonly namespace: string;
  readonly timeoutMs: number;
  readonly #requester: Requester;
  readonly #defaults: Defaults;

  constructor(requester: Requester, defaults: Defaults) {
    this.namespace = defaults.namespace;
    this.timeoutMs = defaults.transport.timeoutMs;
    this.#requester = requester;
    this.#defaults = defaults;
  }

  send(request: Outgoing): Promise<HttpResponse> {
    return this.#requester.send(request);
  }

  session(token?: string): GyreSession {
    return new Session(this.#requester, this.#defaults, token ?? null);
  }

  createNamespace(name: string, options: NamespaceOptions = {}): Promise<Namespace> {
    return makeNamespace(this.#defaults.pacer, name, options, false);
  }

  ensureNamespace(name: string, options: NamespaceOptions = {}): Promise<Namespace> {
    return makeNamespace(this.#defaults.pacer, name, options, true);
  }

  get(key: string, options: ConditionalReadOptions): Promise<GetResult | Unchanged>;
  get(key: string, options?: ReadOptions): Promise<GetResult>;
  async get(
    key: string,
    options: Partial<ConditionalReadOptions> = {},
  ): Promise<GetResult | Unchanged> {
    const response = await this.#get(key, options, { ifNoneMatch: options.ifNoneMatch });
    return response.status === 304 ? readUnchanged(response) : this.#parse(response, options);
  }

  async getText(key: string, options: ReadOptions = {}): Promise<string | undefined> {
    return liveValues(this.#parse(await this.#get(key, options), options))[0]?.text();
  }

  async getJson<T>(key: string, options: ReadOptions = {}): Promise<T | undefined> {
    return liveValues(this.#parse(await this.#get(key, options), options))[0]?.json();
  }

  async getStream(key: string, options: ReadOptions = {}): Promise<GyreStream | undefined> {
    const response = await this.#get(key, options, { streamed: true });
    return readStream(response, () => this.#parse(response, options));
  }

  #get(
    key: string,
    options: ReadOptions,
    { ifNoneMatch, streamed, forUpdate }: GetMode = {},
  ): Promise<HttpResponse> {
    const { consistency, r, sloppy, resolve, timeoutMs, signal } = options;
    if (resolve) checkFunction("resolve", resolve);
    const conflict = options.conflict ?? (resolve ? "siblings" : undefined);
    const stale = options.fresh ? undefined : options.stale;
    const path = keyPath(this.#namespace(options), key);
    return this.#onKey(options, {
      method: "GET",
      target: withQuery(path, { consistency, r, sloppy, conflict, stale }),
      // A single value comes back as raw bytes regardless. Accept only selects JSON for siblings.
      headers: {
        accept: "application/json, */*;q=0.5",
        ...(ifNoneMatch && { "if-none-match": ifNoneMatch }),
      },
      repeatable: true,
      isGet: true,
      accept: ifNoneMatch ? [200, 300, 304, 404] : [200, 300, 404],
      fresh: options.fresh || this.#defaults.written.has(this.#namespace(options), key),
      streamed,
      subject: { namespace: this.#namespace(options), keys: [key], forUpdate },
      timeoutMs,
      signal,
    });
  }

  /** Sends a request on one key, and notes whether its namespace is atomic. */
  async #onKey(options: WriteOptions, request: Outgoing): Promise<HttpResponse> {
    const { ids } = this.#defaults;
    const namespace = this.#namespace(options);
    const isDated = !request.isGet && (options.issuedMs || options.idempotencyKey === undefined);
    const sent = isDated ? ids.send(this, namespace, request) : this.send(request);
    const response = await inNamespace(sent, neededKind(this.#defaults, namespace, request));
    if (response.headers.has("gyre-revision")) ids.atomic.add(namespace);
    else if (response.status === 204) ids.atomic.delete(namespace);
    return response;
  }

  #parse(response: HttpResponse, { resolve }: ReadOptions): GetResult {
    return readGetResponse(response, this.#defaults.numbers, resolve);
  }

  #namespace({ namespace }: CallOptions): string {
    return namespace ?? this.namespace;
  }

  async put(
    key: string,
    value: PutValue | Blob | ByteStream,
    options: PutOptions = {},
  ): Promise<WriteResult> {
    checkWrite(options);
    const headers = writeHeaders(options);
    if (typeof options.contentType === "string") headers["content-type"] = options.contentType;
    if (options.metadata !== undefined) headers["gyre-metadata"] = encodeMetadata(options.metadata);
    if (!isStream(value)) {
      const isBlob = value instanceof Blob || hasTag(value, "Blob") || hasTag(value, "File");
      return await this.#write(key, options, headers, isBlob ? (value as Blob) : toBytes(value));
    }
    const upload = new Upload(value);
    try {
      return await this.#write(key, options, headers, upload);
    } finally {
      upload.close();
    }
  }

  async putJson(key: string, value: unknown, options: PutOptions = {}): Promise<WriteResult> {
    checkWrite(options);
    const contentType = options.contentType ?? "application/json";
    return await this.put(key, JSON.stringify(value), {
      ...withInherited(options),
      contentType,
    });
  }

  async delete(key: string, options: WriteOptions = {}): Promise<WriteResult> {
    checkDelete(options);
    return await this.#write(key, options, writeHeaders(options), undefined);
  }

  /** A delete has no body. */
  async #write(
    key: string,
    options: PutOptions,
    headers: Record<string, string>,
    body: Bytes | Blob | Upload | undefined,
  ): Promise<WriteResult> {
    const { consistency, w, sloppy, conflict, ttl, expires } = options;
    const path = keyPath(this.#namespace(options), key);
    this.#defaults.written.add(this.#namespace(options), key);
    const response = await this.#onKey(options, {
      method: body === undefined ? "DELETE" : "PUT",
      target: withQuery(path, { consistency, w, sloppy, conflict, ttl, expires }),
      headers,
      // Not for a key that the client made: a record forgets it, so a late retry could apply an update twice.
      repeatable: options.idempotencyKey !== undefined,
      accept: [204],
      subject: { namespace: this.#namespace(options), keys: [key] },
      timeoutMs: options.timeoutMs ?? (this.#defaults.hasTimeout ? undefined : longTimeoutMs(body)),
      signal: options.signal,
      ...(body && { body }),
    });
    return readWritten(response);
  }

  async add(key: string, by = 1, options: AddOptions = {}): Promise<AddResult> {
    if (typeof by !== "number") throw wrongType("the amount", by, "a number");
    return readSum(
      await this.#change(key, { add: by, min: options.min, max: options.max }, options),
    );
  }

  async touch(key: string, options: TouchOptions): Promise<TouchResult | undefined> {
    return readTouched(await this.#change(key, { touch: true }, options));
  }

  async take(key: string, options: WriteOptions = {}): Promise<TakenValue | undefined> {
    return readTaken(await this.#change(key, { take: true }, options), this.#defaults.numbers);
  }

  #change(key: string, query: ChangeQuery, options: PutOptions = {}): Promise<HttpResponse> {
    this.#defaults.written.add(this.#namespace(options), key);
    return this.#onKey(options, changeRequest(this.#namespace(options), key, query, options));
  }

  async listPage(options: ListOptions = {}): Promise<ListPage> {
    checkList(options);
    const namespace = this.#namespace(options);
    const response = await inNamespace(
      this.send(listRequest(namespace, options)),
      neededKind(this.#defaults, namespace),
    );
    return readJson(response, this.#defaults.numbers, "keys") as ListPage;
  }

  async *list(options: ListOptions = {}): AsyncGenerator<ListedKey, void, void> {
    const pages = pagesOf(options, (wanted) => this.listPage(wanted));
    for await (const { keys } of pages) yield* keys;
  }

  watch(options: WatchOptions = {}): AsyncGenerator<WatchEvent, void, void> {
    return watch(this.#watchContext(), options);
  }

  mirror(prefix: string, options: MirrorOptions = {}): Promise<OpenMirror> {
    return openMirror(this.#watchContext(), prefix, options);
  }

  #watchContext(): WatchContext {
    const { transport, namespace, numbers } = this.#defaults;
    return { ...transport, namespace, numbers, kindOf: (name) => neededKind(this.#defaults, name) };
  }

  batch(
    operations: readonly BatchOperation[],
    options: BatchOptions = {},
  ): Promise<readonly BatchResult[]> {
    return runBatch(this.#defaults, this, operations, options);
  }

  update(
    key: string,
    change: (values: readonly GyreValue[]) => Changed<PutValue>,
    options: UpdateOptions = {},
  ): Promise<UpdateResult<PutValue> | undefined> {
    return updateKey(this.#updater(), BYTES, key, change, options);
  }

  updateJson<T>(
    key: string,
    change: (value: T | undefined) => Changed<T>,
    options: UpdateOptions = {},
  ): Promise<UpdateResult<T> | undefined> {
    return updateKey(this.#updater(), json<T>(), key, change, options);
  }

  #updater(): Updater {
    return {
      client: this,
      pacer: this.#defaults.pacer,
      read: async (key, options) => {
        const response = await this.#get(key, options, { forUpdate: true });
        return [this.#parse(response, options), response];
      },
    };
  }
}

class Session extends Client implements GyreSession {
  readonly #sender: SessionRequester;

  constructor(requester: Requester, defaults: Defaults, token: string | null) {
    const plain = requester instanceof SessionRequester ? requester.plain : requester;
    const sender = new SessionRequester(plain, token);
    super(sender, defaults);
    this.#sender = sender;
  }

  get token(): string | null {
    return this.#sender.token;
  }
}
