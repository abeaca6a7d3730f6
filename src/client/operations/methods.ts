/** The methods of a client and of a session: each checks its arguments, sends a request and reads the response. */

import { type CacheOptions, getOrSet } from "../cache/get-or-set.ts";
import { confine } from "../confinement/guard.ts";
import { wholeKey } from "../confinement/keys.ts";
import { cannotUse, checkFunction, checkList, checkWrite, wrongType } from "../contract/checks.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import { toJson } from "../contract/json.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import {
  ADD_OPTIONS,
  CALL_OPTIONS,
  GET_JSON_OPTIONS,
  GET_OPTIONS,
  PAGE_OPTIONS,
  PUT_JSON_OPTIONS,
  PUT_OPTIONS,
  READ_OPTIONS,
  WRITE_OPTIONS,
} from "../contract/option-names.ts";
import { checkSchema, type SchemaOption, validate } from "../contract/schema.ts";
import type { CreatedToken, RevokedToken, TokenOptions } from "../contract/token-types.ts";
import type {
  Entries,
  Transaction,
  TransactionOperations,
  TransactionResult,
} from "../contract/transaction-types.ts";
import type {
  AddOptions,
  AddResult,
  BatchOperation,
  BatchOptions,
  BatchResult,
  CallOptions,
  Changed,
  ConditionalReadOptions,
  CountOptions,
  DeleteAllOptions,
  GetResult,
  GetResults,
  GyreClient,
  GyreSession,
  GyreStream,
  GyreValue,
  ListedKey,
  ListedValue,
  ListOptions,
  ListPage,
  ListPageOptions,
  ListValuesOptions,
  Namespace,
  NamespaceChanges,
  NamespaceOptions,
  PutOptions,
  PutValue,
  ReadOptions,
  TakenValue,
  TouchedValue,
  TouchOptions,
  TouchResult,
  Unchanged,
  UpdateOptions,
  UpdateResult,
  WriteOptions,
  WriteResult,
} from "../contract/types.ts";
import type {
  MirrorOptions,
  OpenMirror,
  WatchEvent,
  WatchOptions,
} from "../contract/watch-types.ts";
import {
  type ByteStream,
  type Bytes,
  CONTENT_TYPE,
  encodeMetadata,
  JSON_TYPE,
  keyPath,
  ownBytes,
  REVISION,
  withQuery,
} from "../contract/wire.ts";
import type { WithOptions } from "../contract/with-options.ts";
import { limitsOf, pick, pickKnown } from "../encoding/inherited.ts";
import {
  liveValues,
  readGetResponse,
  readStream,
  readSuccess,
  readSum,
  readTaken,
  readUnchanged,
  readWritten,
} from "../encoding/responses.ts";
import {
  type ChangeQuery,
  longTimeoutMs,
  TOUCH_TERMS,
  type WithTouchTerms,
  withNever,
  writeHeaders,
} from "../encoding/writes.ts";
import type { Outgoing, Requester } from "../transport/request.ts";
import { SessionRequester } from "../transport/session.ts";
import { isStream, Upload } from "../transport/upload.ts";
import { openMirror } from "../watch/mirror.ts";
import { watch } from "../watch/watch.ts";
import { runBatch } from "./batch.ts";
import { type Defaults, narrowDefaults } from "./defaults.ts";
import { getAndTouch } from "./get-and-touch.ts";
import { getMany } from "./get-many.ts";
import { valuePage } from "./list-values.ts";
import { changeNamespace, inNamespace, makeNamespace } from "./namespaces.ts";
import type { Origin } from "./origin.ts";
import { listKeys, requestPage, withPageSize } from "./pages.ts";
import { countKeys, deleteRange } from "./prefix.ts";
import { isBlob, sendRaw } from "./raw-request.ts";
import { createToken, revokeToken } from "./tokens.ts";
import { touch } from "./touch.ts";
import { transact } from "./transact.ts";
import { TransactionBuilder } from "./transaction-builder.ts";
import { commit, readTogether } from "./transaction-requests.ts";
import { BYTES, jsonFormat, type Updater, updateKey } from "./update.ts";

interface GetMode {
  readonly ifNoneMatch?: string | undefined;
  readonly streamed?: true;
  readonly forUpdate?: true | undefined;
}

type Query = Parameters<typeof withQuery>[1];
/** What differs between the requests on a key. */
type KeyRequest = Omit<Outgoing, "target" | "subject" | "repeatable"> & Pick<GetMode, "forUpdate">;

export class Client implements GyreClient {
  readonly namespace: string;
  readonly prefix: string;
  readonly timeoutMs: number;
  readonly #requester: Requester;
  readonly #defaults: Defaults;

  constructor(requester: Requester, defaults: Defaults) {
    this.namespace = defaults.namespace;
    this.prefix = defaults.prefix;
    this.timeoutMs = defaults.timeoutMs;
    this.#requester = requester;
    this.#defaults = defaults;
  }

  /** For the adapters and limiters, which use the client's clock and timers. */
  get time(): ClientWorld {
    return this.#defaults.world;
  }

  /** For the adapters and limiters too. */
  get origin(): Origin {
    const { world, scope, endpoints, ids, isNamespaceFixed } = this.#defaults;
    const confinedTo = isNamespaceFixed ? this.namespace : "";
    const noteAtomic = (namespace: string): void => ids.note(namespace, true);
    return { client: this, world, scope, cluster: `${endpoints}`, confinedTo, noteAtomic };
  }

  send(request: Outgoing): Promise<HttpResponse> {
    // Only the requests of the other methods have a kind.
    return request?.kind === undefined
      ? sendRaw(this.#requester, request)
      : this.#requester.send(request);
  }

  session(token?: string): GyreSession {
    return new Session(new SessionRequester(this.#defaults.pacer, token ?? null), this.#defaults);
  }

  with(options: WithOptions): GyreClient {
    const defaults = narrowDefaults(this.#defaults, options);
    return new Client(defaults.pacer, defaults);
  }

  createNamespace(name: string, options: NamespaceOptions = {}): Promise<Namespace> {
    return makeNamespace(this.#defaults.pacer, name, options, false);
  }

  ensureNamespace(name: string, options: NamespaceOptions = {}): Promise<Namespace> {
    return makeNamespace(this.#defaults.pacer, name, options, true);
  }

  updateNamespace(name: string, changes: NamespaceChanges): Promise<Namespace> {
    return changeNamespace(this.#requester, name, changes, this.#defaults.pacer);
  }

  createToken(options: TokenOptions): Promise<CreatedToken> {
    return createToken(this.#requester, options);
  }

  revokeToken(id: string, options: Omit<CallOptions, "namespace"> = {}): Promise<RevokedToken> {
    return revokeToken(this.#requester, id, options);
  }

  get(key: string, options: ConditionalReadOptions): Promise<GetResult | Unchanged>;
  get(key: string, options?: ReadOptions): Promise<GetResult>;
  async get(
    key: string,
    options: Partial<ConditionalReadOptions> = {},
  ): Promise<GetResult | Unchanged> {
    refuseUnknown("get", options, GET_OPTIONS);
    const response = await this.#get(key, options, {
      ifNoneMatch: options.ifNoneMatch ?? undefined,
    });
    return response.status === 304 ? readUnchanged(response) : this.#parse(response, key, options);
  }

  async getText(key: string, options: ReadOptions = {}): Promise<string | undefined> {
    refuseUnknown("getText", options, READ_OPTIONS);
    return liveValues(this.#parse(await this.#get(key, options), key, options))[0]?.text();
  }

  async getJson<T>(
    key: string,
    options: ReadOptions & SchemaOption<unknown, T> = {},
  ): Promise<T | undefined> {
    refuseUnknown("getJson", options, GET_JSON_OPTIONS);
    const schema = options?.schema;
    checkSchema(schema);
    const [value] = liveValues(this.#parse(await this.#get(key, options), key, options));
    return schema && value
      ? await validate(schema, "stored value", key, value.json())
      : value?.json();
  }

  getMany<const Keys extends readonly string[]>(
    keys: Keys,
    options: ReadOptions = {},
  ): Promise<GetResults<Keys>> {
    return getMany(this.#defaults, this, keys, options) as Promise<GetResults<Keys>>;
  }

  async getStream(key: string, options: ReadOptions = {}): Promise<GyreStream | undefined> {
    refuseUnknown("getStream", options, READ_OPTIONS);
    const response = await this.#get(key, options, { streamed: true });
    return readStream(response, () => this.#parse(response, key, options));
  }

  #get(
    key: string,
    options: ReadOptions,
    { ifNoneMatch, ...mode }: GetMode = {},
  ): Promise<HttpResponse> {
    const { resolve, fresh } = options;
    if (resolve) checkFunction("resolve", resolve);
    const query = {
      ...pick(options, "consistency", "r", "sloppy"),
      conflict: options.conflict ?? (resolve ? "siblings" : undefined),
      stale: fresh ? undefined : options.stale,
    };
    return this.#onKey(key, options, query, {
      method: "GET",
      // A single value comes back as raw bytes regardless. Accept only selects JSON for siblings.
      headers: {
        accept: `${JSON_TYPE}, */*;q=0.5`,
        ...(ifNoneMatch && { "if-none-match": ifNoneMatch }),
      },
      kind: "get",
      accept: ifNoneMatch ? [200, 300, 304, 404] : [200, 300, 404],
      fresh:
        fresh || this.#defaults.written.has(this.#namespace(options), wholeKey(this.prefix, key)),
      ...mode,
    });
  }

  /** Sends a request on one key, and notes whether its namespace is atomic. */
  async #onKey(
    given: string,
    options: WriteOptions,
    query: Query,
    { forUpdate, ...fields }: KeyRequest,
  ): Promise<HttpResponse> {
    const { ids, kindOf, written } = this.#defaults;
    const namespace = this.#namespace(options);
    const key = wholeKey(this.prefix, given);
    const isGet = fields.kind === "get";
    const request = {
      target: withQuery(keyPath(namespace, key), query),
      subject: { namespace, keys: [key], forUpdate },
      // Not for a key that the client made: a record forgets it, so a late retry could apply an update twice.
      repeatable: isGet || options.idempotencyKey !== undefined,
      ...limitsOf(options),
      ...fields,
    };
    if (!isGet) written.add(namespace, key);
    const isDated = !isGet && (options.issuedMs || options.idempotencyKey === undefined);
    const sent = isDated ? ids.send(this, namespace, request) : this.send(request);
    const response = await inNamespace(sent, kindOf(namespace, fields.kind === "change"), request);
    if (response.headers.has(REVISION)) ids.note(namespace, true);
    else if (response.status === 204) ids.note(namespace, false);
    return response;
  }

  #parse(response: HttpResponse, key: string, { resolve }: ReadOptions): GetResult {
    return readGetResponse(response, this.#defaults.numbers, key, resolve);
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
    refuseUnknown("put", options, PUT_OPTIONS);
    const headers = writeHeaders(options);
    if (typeof options.contentType === "string") headers[CONTENT_TYPE] = options.contentType;
    if (options.metadata !== undefined) headers["gyre-metadata"] = encodeMetadata(options.metadata);
    if (!isStream(value))
      return await this.#write(key, options, headers, isBlob(value) ? value : ownBytes(value));
    const upload = new Upload(value);
    try {
      return await this.#write(key, options, headers, upload);
    } finally {
      upload.close();
    }
  }

  async putJson(
    key: string,
    value: unknown,
    options: PutOptions & SchemaOption<unknown, unknown> = {},
  ): Promise<WriteResult> {
    checkWrite(options);
    refuseUnknown("putJson", options, PUT_JSON_OPTIONS);
    checkSchema(options.schema);
    const contentType = options.contentType ?? JSON_TYPE;
    const put = { ...pickKnown(options, PUT_OPTIONS), contentType };
    const text = toJson("a value", value);
    // What a reader will get is checked, in which a Date has become a string.
    if (options.schema) await validate(options.schema, "new value", key, JSON.parse(text));
    return await this.put(key, text, put);
  }

  async delete(key: string, options: WriteOptions = {}): Promise<WriteResult> {
    if (typeof options === "string")
      throw wrongType("options", options, "an object. To delete several keys, use batch");
    checkWrite(options);
    refuseUnknown("delete", options, WRITE_OPTIONS);
    return await this.#write(key, options, writeHeaders(options));
  }

  /** A delete has no body. */
  async #write(
    key: string,
    options: PutOptions & WithTouchTerms,
    headers: Record<string, string>,
    body?: Bytes | Blob | Upload,
  ): Promise<WriteResult> {
    const query = withNever(
      pick(options, "consistency", "w", "sloppy", "conflict", "ttl", "expires"),
    );
    const response = await this.#onKey(
      key,
      options,
      { ...query, ...options[TOUCH_TERMS] },
      {
        method: body ? "PUT" : "DELETE",
        kind: "write",
        headers,
        accept: [204],
        timeoutMs:
          options.timeoutMs ?? (this.#defaults.hasTimeout ? undefined : longTimeoutMs(body)),
        ...(body && { body }),
      },
    );
    return readWritten(response);
  }

  async add(key: string, by = 1, options: AddOptions = {}): Promise<AddResult> {
    if (typeof by !== "number") throw wrongType("the amount", by, "a number");
    checkWrite(options);
    refuseUnknown("add", options, ADD_OPTIONS);
    const change = { add: by, ...pick(options, "min", "max", "windowMs", "atMs") };
    return readSuccess(await this.#change(key, change, options), readSum);
  }

  touch(key: string, options: TouchOptions): Promise<TouchResult | undefined> {
    return touch(this.#defaults, this, key, options, () =>
      this.#change(key, { touch: true, ifTtlBelow: options?.ifTtlBelow }, options),
    );
  }

  getAndTouch(key: string, options = {} as TouchOptions): Promise<TouchedValue | undefined> {
    return getAndTouch(this.#defaults, this, key, options);
  }

  getOrSet<T>(key: string, load: () => T | PromiseLike<T>, options: CacheOptions): Promise<T> {
    return getOrSet(this.#defaults, this, key, load, options) as Promise<T>;
  }

  async take(key: string, options: WriteOptions = {}): Promise<TakenValue | undefined> {
    checkWrite(options);
    refuseUnknown("take", options, WRITE_OPTIONS);
    const response = await this.#change(key, { take: true }, options);
    return readSuccess(response, () => readTaken(response, this.#defaults.numbers, key));
  }

  #change(key: string, change: ChangeQuery, options: PutOptions = {}): Promise<HttpResponse> {
    const query = {
      ...change,
      ...withNever(pick(options, "consistency", "w", "sloppy", "ttl", "expires")),
    };
    return this.#onKey(key, options, query, {
      method: "POST",
      headers: writeHeaders(options),
      kind: "change",
      accept: "add" in change ? [200] : [200, 204, 404],
    });
  }

  listPage(options: ListPageOptions & { readonly values: true }): Promise<ListPage<ListedValue>>;
  listPage(options?: ListPageOptions): Promise<ListPage>;
  async listPage(given: ListPageOptions = {}): Promise<ListPage> {
    checkList(given);
    refuseUnknown("listPage", given, PAGE_OPTIONS);
    const options = withPageSize(given);
    const page = (wanted: ListPageOptions) => requestPage(this.#defaults, this, wanted);
    return await (options.values ? valuePage(this, options, page) : page(options));
  }

  list(options: ListValuesOptions): AsyncGenerator<ListedValue, void, void>;
  list(options?: ListOptions): AsyncGenerator<ListedKey, void, void>;
  list(options: ListOptions = {}): AsyncGenerator<ListedKey, void, void> {
    return listKeys(options, (wanted) => this.listPage(wanted));
  }

  count(options: CountOptions = {}): Promise<number> {
    return countKeys(this.#defaults, this, this, options);
  }

  deleteAll(options: DeleteAllOptions = {}): Promise<number> {
    return deleteRange(this.#defaults, this, this, options);
  }

  watch(options: WatchOptions = {}): AsyncGenerator<WatchEvent, void, void> {
    return watch(this.#defaults, options);
  }

  mirror(
    prefixOrKeys: string | readonly string[],
    options: MirrorOptions = {},
  ): Promise<OpenMirror> {
    return openMirror(this.#defaults, prefixOrKeys, options);
  }

  batch(
    operations: readonly BatchOperation[],
    options: BatchOptions = {},
  ): Promise<readonly BatchResult[]> {
    return runBatch(this.#defaults, this, operations, options);
  }

  transaction(unexpected?: unknown): Transaction {
    // Other clients take a callback or options here.
    if (unexpected !== undefined)
      throw cannotUse("an argument: call transact(keys, change), or transaction().commit(options)");
    return new TransactionBuilder(
      (operations, options) => commit(this.#defaults, this, operations, options),
      { operations: new Map(), namespace: this.namespace, mayMove: true },
    );
  }

  async getTogether<const Keys extends readonly string[]>(
    keys: Keys,
    options: CallOptions = {},
  ): Promise<Entries<Keys>> {
    refuseUnknown("getTogether", options, CALL_OPTIONS);
    return (await readTogether(this.#defaults, this, keys, options)).entries as Entries<Keys>;
  }

  transact<const Keys extends readonly string[]>(
    keys: Keys,
    change: (entries: Entries<Keys>, transaction: TransactionOperations) => unknown,
    options: CallOptions = {},
  ): Promise<TransactionResult | undefined> {
    return transact(this.#updater(), this, keys, change, options);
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
    options: UpdateOptions & SchemaOption<T, unknown> = {},
  ): Promise<UpdateResult<T> | undefined> {
    const format = jsonFormat<T>(key, options?.schema);
    return updateKey<T | undefined, T>(this.#updater(), format, key, change, options);
  }

  #updater(): Updater {
    return {
      client: this,
      defaults: this.#defaults,
      read: (key, options) => this.#get(key, options, { forUpdate: true }),
    };
  }
}

class Session extends Client implements GyreSession {
  readonly #sender: SessionRequester;
  readonly #defaults: Defaults;

  constructor(sender: SessionRequester, defaults: Defaults, requester: Requester = sender) {
    super(requester, defaults);
    this.#sender = sender;
    this.#defaults = defaults;
  }

  override with(options: WithOptions): GyreSession {
    const defaults = narrowDefaults(this.#defaults, options);
    return new Session(this.#sender, defaults, confine(this.#sender, defaults));
  }

  get token(): string | null {
    return this.#sender.token;
  }
}
