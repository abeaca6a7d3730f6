/**
 * The one way in which callers share a resource (docs/internals/admission.md). It is divided equally among the
 * namespaces that want it, and a namespace's share among its tokens. The tenant that holds least goes next, and one
 * that is within its share need not wait for the others.
 */

export interface Caller {
  readonly namespace: string;
  /** Null without a token. */
  readonly tokenId: string | null;
}

/** The caller of work that is for no one namespace, such as a restore. */
export const ADMINISTRATION: Caller = { namespace: "", tokenId: null };

class Load {
  /** In the units of the resource. */
  held = 0;
  #turn = -1;
  #startedUnits = 0;

  /** Work that never waits holds nothing afterwards, so what was started in this turn of the event loop counts too. */
  unitsIn(turn: number): number {
    return turn === this.#turn ? Math.max(this.held, this.#startedUnits) : this.held;
  }

  noteStart(turn: number, units: number): void {
    this.#startedUnits = (turn === this.#turn ? this.#startedUnits : 0) + units;
    this.#turn = turn;
  }
}

export class NamespaceLoad<Tenant> extends Load {
  readonly name: string;
  /** By token id. */
  readonly tenants = new Map<string | null, Tenant>();
  /** Least recently served first. */
  readonly waiting = new Set<Tenant>();

  constructor(name: string) {
    super();
    this.name = name;
  }
}

/** One token in one namespace. `Self` is the subclass. */
export class TenantLoad<Self> extends Load {
  readonly namespace: NamespaceLoad<Self>;
  readonly tokenId: string | null;

  constructor(namespace: NamespaceLoad<Self>, tokenId: string | null) {
    super();
    this.namespace = namespace;
    this.tokenId = tokenId;
  }

  /** A negative amount gives units back. */
  hold(units: number): void {
    this.held += units;
    this.namespace.held += units;
  }
}

/** A tenant whose waiters are served in the order of their arrival. */
export class QueueingTenant<Waiter> extends TenantLoad<QueueingTenant<Waiter>> {
  readonly queue = new Set<Waiter>();
}

type TenantClass<Tenant> = new (namespace: NamespaceLoad<Tenant>, tokenId: string | null) => Tenant;

export class FairShares<Tenant extends TenantLoad<Tenant>> {
  readonly #Tenant: TenantClass<Tenant>;
  readonly #namespaces = new Map<string, NamespaceLoad<Tenant>>();
  /** Least recently served first. */
  readonly #waiting = new Set<NamespaceLoad<Tenant>>();

  constructor(tenantClass: TenantClass<Tenant>) {
    this.#Tenant = tenantClass;
  }

  find({ namespace, tokenId }: Caller): Tenant | undefined {
    return this.#namespaces.get(namespace)?.tenants.get(tokenId);
  }

  /** The tenant is remembered until `forgetIfIdle`. */
  tenantOf({ namespace: name, tokenId }: Caller): Tenant {
    const namespace = this.#namespaces.get(name) ?? new NamespaceLoad<Tenant>(name);
    const tenant = namespace.tenants.get(tokenId) ?? new this.#Tenant(namespace, tokenId);
    this.#namespaces.set(name, namespace);
    namespace.tenants.set(tokenId, tenant);
    return tenant;
  }

  /** Forgets a tenant that neither holds nor waits. */
  forgetIfIdle(tenant: Tenant): void {
    const { name, tenants, waiting } = tenant.namespace;
    if (tenant.held > 0 || waiting.has(tenant) || tenants.get(tenant.tokenId) !== tenant) return;
    tenants.delete(tenant.tokenId);
    if (tenants.size === 0) this.#namespaces.delete(name);
  }

  all(): Tenant[] {
    return [...this.#namespaces.values()].flatMap(({ tenants }) => [...tenants.values()]);
  }

  allWaiting(): Tenant[] {
    return [...this.#waiting].flatMap(({ waiting }) => [...waiting]);
  }

  /** The tenant has a waiter. It keeps its place if it already had one. */
  wait(tenant: Tenant): void {
    tenant.namespace.waiting.add(tenant);
    this.#waiting.add(tenant.namespace);
  }

  /** One of the tenant's waiters was served or has left. A tenant that was served goes last among its equals. */
  requeue(tenant: Tenant, hasMore: boolean, wasServed: boolean): void {
    const { namespace } = tenant;
    requeue(namespace.waiting, tenant, hasMore, wasServed);
    requeue(this.#waiting, namespace, namespace.waiting.size > 0, wasServed);
  }

  /** Whose turn it is; null if nobody waits. `turn` is for users of `noteStart`. */
  next(turn = 0): Tenant | null {
    const namespace = lightest(this.#waiting, turn);
    return namespace === null ? null : lightest(namespace.waiting, turn);
  }

  /** The equal shares of the tenant and of its namespace, if all that are remembered want the resource. */
  amongAll({ namespace }: Tenant, capacity: number): EqualShares {
    return divide(capacity, this.#namespaces.size, namespace.tenants.size);
  }

  /** The same, if only the tenant and those that wait want it. */
  amongWaiting(tenant: Tenant, capacity: number): EqualShares {
    const { waiting } = tenant.namespace;
    const namespaces = this.#waiting.size + (waiting.size > 0 ? 0 : 1);
    return divide(capacity, namespaces, waiting.size + (waiting.has(tenant) ? 0 : 1));
  }
}

interface EqualShares {
  readonly ofNamespace: number;
  readonly ofTenant: number;
}

function divide(capacity: number, namespaces: number, tenants: number): EqualShares {
  return { ofNamespace: capacity / namespaces, ofTenant: capacity / namespaces / tenants };
}

/** The first of those with the least load; null if there is none. */
function lightest<Item extends Load>(items: Iterable<Item>, turn: number): Item | null {
  let best: Item | null = null;
  for (const item of items) {
    if (best === null || item.unitsIn(turn) < best.unitsIn(turn)) best = item;
    if (best.unitsIn(turn) === 0) break;
  }
  return best;
}

function requeue<Item>(items: Set<Item>, item: Item, hasMore: boolean, wasServed: boolean): void {
  if (hasMore && (!wasServed || items.size === 1)) return;
  items.delete(item);
  if (hasMore) items.add(item);
}
