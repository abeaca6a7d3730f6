/** The JSON bodies of the API as types. Import this file with `import type`, which loads no schema. */
import type { z } from "zod";
import type { apiSchemas } from "./schemas.ts";

type Schemas = ReturnType<typeof apiSchemas>;

type Frozen<T> = T extends object ? { readonly [Key in keyof T]: Frozen<T[Key]> } : T;

/** By its name in /openapi.json, as this version sends it. */
export type Api<Name extends keyof Schemas> = Frozen<z.output<Schemas[Name]>>;
