import { testBursts } from "./claims.ts";

testBursts({ regions: ["eu", "us", "ap"], roundTripMs: 80 });
