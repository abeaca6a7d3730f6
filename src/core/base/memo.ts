/** What one memo has made of an object. */
interface Note {
  readonly memo: object;
  made: unknown;
  readonly next: Note | null;
}

/** Its constructor returns the object that it is given. So a class that extends it puts its private fields on that object. */
class Given {
  constructor(object: object) {
    // biome-ignore lint/correctness/noConstructorReturn: the only way to give a private field to an object that exists
    return object;
  }
}

/** Nobody else can see the field: it is in no copy, comparison or encoding of the object. */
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
 * What was made of an object, for as long as the object lives. It is kept on the object itself. A WeakMap would do the same, but most records live
 * for one request only, and V8 looks at each entry of a WeakMap while everything stands still, also when its object has died.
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
