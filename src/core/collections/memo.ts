/** One memo's cached value for an object, in a linked list. */
interface Note {
  readonly memo: object;
  made: unknown;
  readonly next: Note | null;
}

/** The constructor returns its argument, so a subclass installs its private fields on that object. */
class Given {
  constructor(object: object) {
    // biome-ignore lint/correctness/noConstructorReturn: the only way to add a private field to an existing object
    return object;
  }
}

/** The field is private, so copies, comparisons and encodings of the object ignore it. */
class Noted extends Given {
  #first: Note;

  private constructor(object: object, first: Note) {
    super(object);
    this.#first = first;
  }

  static find(object: object, memo: object): Note | null {
    let note = #first in object ? object.#first : null;
    while (note !== null && note.memo !== memo) note = note.next;
    return note;
  }

  static add(object: object, memo: object, made: unknown): void {
    if (#first in object) object.#first = { memo, made, next: object.#first };
    else new Noted(object, { memo, made, next: null });
  }
}

/**
 * Caches a value derived from an object, on the object itself. A WeakMap would work too, but most records live for one
 * request only, and V8 visits every WeakMap entry during a garbage collection pause, even for dead keys.
 */
export class Memo<Of extends object, Made> {
  get(of: Of): Made | undefined {
    return Noted.find(of, this)?.made as Made | undefined;
  }

  set(of: Of, made: Made): void {
    const note = Noted.find(of, this);
    if (note === null) Noted.add(of, this, made);
    else note.made = made;
  }
}
