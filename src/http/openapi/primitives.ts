/** Building blocks of the schemas. */
import * as z from "zod";

/** zod schemas are immutable, so one instance of each serves all fields. */
export function primitives() {
  return {
    text: z.string(),
    int: z.int(),
    number: z.number(),
    flag: z.boolean(),
    any: z.unknown(),
  };
}

export const list = <Shape extends z.ZodRawShape>(shape: Shape) => z.array(z.object(shape));
export const optional = <Shape extends z.ZodRawShape>(shape: Shape) =>
  z.object(shape).partial().shape;
