import { sharedHosts, sharedHostText } from "../../../core/layout/shared-hosts.ts";
import { codeOf, statusOf } from "../kit/api.ts";
import { NodeName } from "../kit/node-name.tsx";
import { Facts } from "../kit/parts.tsx";
import type { Resource } from "../kit/resource.ts";
import { bytes, counted, dateTime, number, relative, rounded, shortId } from "../model/format.ts";
import { type Cluster, countUp, isUp, type Member, machinesOf, regionsOf } from "./members.ts";
import { Rebalance } from "./rebalance.tsx";
import { Ring } from "./ring.tsx";
import { Traffic } from "./traffic.tsx";

/** What the cards show in place of the states of the last response, while there is no newer one. */
type Outage = "silent" | "failing" | undefined;

function outageOf(error: unknown): Outage {
  if (error === undefined) return undefined;
  // An error without a code is not the node's own: it is a proxy's, or there was no response.
  return codeOf(error) === undefined ? "silent" : "failing";
}

export function ClusterView({
  cluster: { value, error },
}: {
  readonly cluster: Resource<Cluster>;
}) {
  if (statusOf(error) === 403)
    return (
      <p class="card empty">
        This view needs a token with the permission <code>metrics</code>.
      </p>
    );
  if (value === undefined) return null;
  if (value.nodes.length === 0)
    return <p class="card empty">This node has not joined a cluster yet. Its log says why.</p>;
  const outage = outageOf(error);
  return (
    <div class="stack sections">
      <section class="stack">
        <h2>Nodes</h2>
        {sharedHosts(value.nodes).map((shared) => (
          <p key={`${shared.region} ${shared.host}`} class="card trouble shared-host">
            {sharedHostText(shared)}.
          </p>
        ))}
        <div id="regions">
          {regionsOf(value.nodes).map(([region, nodes]) => (
            <section key={region} class="stack">
              <h3>
                {region} {!outage && <UpCount nodes={nodes} />}
              </h3>
              {machinesOf(nodes).map(([label, members]) => (
                <Machine
                  key={label}
                  label={label}
                  nodes={members}
                  self={value.self}
                  outage={outage}
                />
              ))}
            </section>
          ))}
        </div>
      </section>
      <Rebalance cluster={value} />
      <Traffic />
      <LastBackup atMs={value.lastBackupMs} />
      <Ring cluster={value} />
    </div>
  );
}

function UpCount({ nodes }: { readonly nodes: readonly Member[] }) {
  return <span class={nodes.every(isUp) ? "soft" : "soft trouble"}>{countUp(nodes)} up</span>;
}

function Machine(props: {
  readonly label: string;
  readonly nodes: readonly Member[];
  readonly self: string;
  readonly outage: Outage;
}) {
  const { label, nodes, self, outage } = props;
  const cards = nodes.map((node) => (
    <NodeCard key={node.id} node={node} isSelf={node.id === self} outage={outage} />
  ));
  if (label === "") return <>{cards}</>;
  const [first] = nodes;
  return (
    <fieldset class="machine stack">
      <legend>
        machine {label} {!outage && <UpCount nodes={nodes} />}
      </legend>
      {first?.cores === undefined ? (
        cards
      ) : (
        <>
          <Facts
            rows={{
              address: <Address url={first.url} />,
              role: `${first.role} in zone ${first.zone}`,
              host: nodes.find(({ host }) => host !== undefined)?.host ?? false,
              keys: `${number(sum(nodes, "keys"))}, ${bytes(sum(nodes, "bytes"))}`,
            }}
          />
          <details
            open={nodes.some((node) => needsAttention(node) || (outage && node.id === self))}
          >
            <summary>{counted(nodes.length, "member")}</summary>
            <div class="stack">{cards}</div>
          </details>
        </>
      )}
    </fieldset>
  );
}

const sum = (nodes: readonly Member[], field: "keys" | "bytes"): number =>
  nodes.reduce((total, node) => total + node[field], 0);

/** A supervisor's members stay folded unless a card has something to warn of. */
function needsAttention(node: Member): boolean {
  const { inLayout, clockIsOff, links, pendingMachine, disk } = node;
  const isCut = (links?.cutCount ?? 0) > 0;
  const isPending = !inLayout || pendingMachine !== undefined;
  return !isUp(node) || isPending || clockIsOff || isCut || disk?.isSlow === true;
}

function Address({ url }: { readonly url: string }) {
  return /^https?:/.test(url) ? <a href={url}>{url}</a> : <>–</>;
}

function LastBackup({ atMs }: { readonly atMs: number | null }) {
  return (
    <section class="stack">
      <h2>Backups</h2>
      <p id="last-backup" class="card">
        {atMs === null
          ? "No cluster backup has been reported."
          : `The last complete cluster backup ended ${relative(atMs / 1000, Date.now())}, at ${dateTime(atMs / 1000)}.`}
      </p>
    </section>
  );
}

interface CardProps {
  readonly node: Member;
  readonly isSelf: boolean;
  readonly outage: Outage;
}

function badgeOf({ node, isSelf, outage }: CardProps): {
  readonly state: string;
  readonly text: string;
} {
  if (outage === "silent" && isSelf) return { state: "down", text: "not responding" };
  if (outage !== undefined) return { state: "unknown", text: `unknown, was ${node.state}` };
  return { state: node.state, text: node.inLayout ? node.state : `${node.state}, joining` };
}

function NodeCard(props: CardProps) {
  const { node, isSelf } = props;
  const { hints, links, cores } = node;
  const { state, text } = badgeOf(props);
  const url = node.ownUrl ?? node.url;
  return (
    <article class={`card stack node ${state}`}>
      <div class="row">
        <h4 class="grow">
          <NodeName id={node.id} /> {isSelf && <span class="soft">this node</span>}
        </h4>
        <span class={`badge ${state}`}>{text}</span>
      </div>
      <Facts
        rows={{
          clock: node.clockIsOff && (
            <span class="trouble">wrong: set the time of this machine</span>
          ),
          links: links && links.cutCount > 0 && <CutLinks links={links} />,
          address: url !== "" && <Address url={url} />,
          role: cores === undefined && `${node.role} in zone ${node.zone}`,
          stripe: cores !== undefined && String(node.stripe),
          host: cores === undefined && (node.host ?? false),
          machine: node.pendingMachine !== undefined && (
            <span class="trouble">{`${node.pendingMachine ?? "no label"}: waits for a plan`}</span>
          ),
          keys: `${number(node.keys)}, ${bytes(node.bytes)}`,
          hints: hints.count > 0 && `${number(hints.count)}, ${bytes(hints.bytes)}`,
          fsync: <Fsync disk={node.disk} />,
          started: counted(node.incarnation, "time"),
          "round trip": isSelf || node.state === "down" ? "–" : `${node.roundTripMs} ms`,
        }}
      />
    </article>
  );
}

function CutLinks({ links: { cut, cutCount } }: { readonly links: NonNullable<Member["links"]> }) {
  const more = cutCount - cut.length;
  const names = [...cut.map(shortId), ...(more > 0 ? [counted(more, "other member")] : [])];
  return <span class="trouble">{`cannot reach ${names.join(", ")}`}</span>;
}

function Fsync({ disk }: { readonly disk: Member["disk"] }) {
  if (disk === undefined || disk.fsyncMs === null) return <>–</>;
  const own = `${rounded(disk.fsyncMs)} ms`;
  if (!disk.isSlow) return <>{own}</>;
  const peers = disk.peersFsyncMs === null ? "" : `, peers ${rounded(disk.peersFsyncMs)} ms`;
  return <span class="trouble">{`slow disk: ${own}${peers}`}</span>;
}
