import { testBursts } from "./claims.ts";

testBursts({ regions: ["eu", "eu", "eu"], roundTripMs: 0 });
