/** The owners of each partition, and each node's share. */

import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { PlacementPolicy } from "../../../core/layout/layout.ts";
import type { Api } from "../../../http/openapi/api.ts";
import { getJson } from "../kit/api.ts";
import { colourOf, NodeName } from "../kit/node-name.tsx";
import { Failure, Table } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { counted, number, shortId } from "../model/format.ts";
import type { Cluster } from "./members.ts";

const CANVAS_PIXELS = 720;

/** Node ids by partition, the first owner first. */
type Owners = readonly (readonly string[])[];

/** The schema allows a null placement, but a valid layout has one for every policy. */
function placementText(placement: PlacementPolicy): string {
  if ("n" in placement) return `${placement.n} ${placement.n === 1 ? "copy" : "copies"} of each`;
  return `copies: ${Object.entries(placement.regions)
    .map(([region, count]) => `${count} in ${region}`)
    .join(", ")}`;
}

export function Ring({ cluster }: { readonly cluster: Cluster }) {
  const {
    value: ring,
    error,
    reload,
  } = useResource((signal) => getJson<Api<"Ring">>("/v1/cluster/ring", signal));
  useLayoutEffect(() => {
    if (ring !== undefined && ring.version !== cluster.layout.version) reload();
  }, [cluster]);
  const [chosen, choose] = useState("default");
  const policy = ring?.policies[chosen] ?? Object.values(ring?.policies ?? {})[0];
  const owners = useMemo(
    () => policy?.owners.map((all) => all.map((index) => ring?.nodes[index] ?? "")) ?? [],
    [ring, policy],
  );
  if (ring === undefined || policy === undefined) return <Failure error={error} />;
  const names = Object.keys(ring.policies);
  return (
    <section class="stack">
      <h2>
        Ring{" "}
        <span class="soft">
          layout {cluster.layout.version}, {cluster.layout.state}
        </span>
      </h2>
      <div id="ring" class="card">
        <Circle key={ring.nodes.map(colourOf).join()} owners={owners} />
        <div class="stack">
          <div class="row">
            <p class="soft grow">
              {counted(owners.length, "partition")},{" "}
              {placementText(policy.placement as PlacementPolicy)}; the outer ring is the first
              owner
            </p>
            {names.length > 1 && (
              <select
                id="policy"
                aria-label="Placement policy"
                value={chosen}
                onChange={(event) => choose(event.currentTarget.value)}
              >
                {names.map((name) => (
                  <option key={name}>{name}</option>
                ))}
              </select>
            )}
          </div>
          <Shares
            nodes={cluster.nodes.filter(({ id }) => ring.nodes.includes(id))}
            owners={owners}
          />
        </div>
      </div>
    </section>
  );
}

function Shares({ nodes, owners }: Pick<Cluster, "nodes"> & { readonly owners: Owners }) {
  const copies = owners.flat();
  const held = Map.groupBy(copies, (id) => id);
  return (
    <Table id="shares" columns={["Node", "Region", "Partitions", "Share"]}>
      {nodes.map(({ id, region }) => {
        const count = held.get(id)?.length ?? 0;
        return (
          <tr key={id}>
            <td>
              <NodeName id={id} />
            </td>
            <td>{region}</td>
            <td>{number(count)}</td>
            <td>{((100 * count) / (copies.length || 1)).toFixed(1)} %</td>
          </tr>
        );
      })}
    </Table>
  );
}

function Circle({ owners }: { readonly owners: Owners }) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const [caption, setCaption] = useState("");
  useLayoutEffect(() => {
    const pen = canvas.current?.getContext("2d");
    if (pen) draw(pen, owners);
  }, [owners]);
  const point = (event: PointerEvent): void => {
    const middle = (event.target as Element).clientWidth / 2;
    const turns = Math.atan2(event.offsetY - middle, event.offsetX - middle) / (2 * Math.PI);
    const partition = Math.floor(((turns + 1.25) % 1) * owners.length);
    setCaption([`partition ${partition}`, ...(owners[partition] ?? []).map(shortId)].join("\n"));
  };
  return (
    <figure aria-label="Partitions around the ring, coloured by owner">
      <canvas ref={canvas} width={CANVAS_PIXELS} height={CANVAS_PIXELS} onPointerMove={point} />
      <figcaption class="soft mono">{caption}</figcaption>
    </figure>
  );
}

function draw(pen: CanvasRenderingContext2D, owners: Owners): void {
  const middle = CANVAS_PIXELS / 2;
  const copies = Math.max(1, ...owners.map(({ length }) => length));
  const width = (middle * 0.45) / copies;
  const angle = (partition: number) => (partition / owners.length - 0.25) * 2 * Math.PI;
  pen.clearRect(0, 0, CANVAS_PIXELS, CANVAS_PIXELS);
  pen.lineWidth = width - 4;
  for (let copy = 0; copy < copies; copy++) {
    for (let from = 0, to = 0; from < owners.length; from = to) {
      const owner = owners[from]?.[copy];
      while (to < owners.length && owners[to]?.[copy] === owner) to++;
      if (owner === undefined) continue;
      pen.beginPath();
      pen.strokeStyle = colourOf(owner);
      pen.arc(middle, middle, middle - width * (copy + 0.5), angle(from), angle(to));
      pen.stroke();
    }
  }
}
