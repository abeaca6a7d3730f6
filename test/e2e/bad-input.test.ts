/** Bad requests to a single node. machine-contract.test.ts sends the same to a machine. */
import { afterAll, beforeAll } from "bun:test";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { IS_HTTPS } from "../support/https.ts";
import { badInputContract } from "./support/bad-input.contract.ts";

const cluster = new ServeCluster({ nodes: 1, regions: ["eu"], https: IS_HTTPS });
beforeAll(() => cluster.start());
afterAll(() => cluster.close());

badInputContract(cluster, IS_HTTPS);
