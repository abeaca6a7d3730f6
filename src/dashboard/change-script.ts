/** Dashboard script: rebalance progress. It comes first, but runs only after the helpers it uses are defined. */
export const CHANGE_SCRIPT = `
let change = null;
const WAITS = { copying: "to copy its new shards", switching: "to adopt the newest layout", away: ", which is down",
  "handing-over": "to hand off its remaining rows" };

const duration = (ms) => ms < 100000 ? Math.ceil(ms / 1000) + " s" : number(Math.round(ms / 60000)) + " min";
const namesOf = (ids) => ids.map((id) => id.slice(0, 8)).join(", ");

const changeTexts = (view) => {
  const roles = { joins: "joins", leaves: "leaves", lost: "is lost" };
  const who = view.members.filter((member) => member.role !== "stays")
    .map((member) => member.id.slice(0, 8) + " " + roles[member.role]);
  for (const one of view.newcomers) {
    who.push(one.id.slice(0, 8) + (one.takenInMs === null ? " is new: " + one.reason : " joins in " + Math.ceil(one.takenInMs / 1000) + " s"));
  }
  if (view.state === "settled") return [who.join("; "), ""];
  const size = view.bytesLeft === 0 ? "" : " (about " + bytes(view.bytesLeft) + ")";
  const rate = view.members.reduce((all, member) => all + member.bytesPerSecond, 0);
  const notes = [Math.floor(view.progress * 100) + " %"];
  if (view.unitsLeft > 0) notes.push(number(view.unitsLeft) + " shards" + size + " to go");
  if (view.rowsToHandOff > 0) notes.push(number(view.rowsToHandOff) + " rows to hand off");
  if (rate > 0) notes.push(bytes(rate) + "/s");
  if (view.state === "paused") notes.push("stopped by an operator");
  else if (view.stalls.length > 0) notes.push("blocked for " + duration(view.stalledMs));
  else if (view.waits !== null && view.waits.for.length > 0) {
    notes.push(("waiting for " + namesOf(view.waits.for) + " " + WAITS[view.waits.why]).replace(" ,", ","));
  }
  return [who.join("; ") || "Moving data to its new owners", notes.join("; ")];
};

const drawChange = () => {
  const isShown = change !== null && (change.state !== "settled" || change.newcomers.length > 0);
  $("change").hidden = $("change-title").hidden = !isShown;
  if (!isShown) return;
  const [who, note] = changeTexts(change);
  if ($("change-who").textContent !== who) $("change-who").textContent = who;
  $("change-note").textContent = note;
  $("change-bar").hidden = change.state === "settled";
  $("change-bar").value = change.progress;
  // Rewritten only when it changes, so that a command in it can be selected.
  const stalls = change.stalls.map((stall) => stall.reason + ". " + stall.advice).join("\\n");
  if ($("change-stalls").textContent !== stalls) $("change-stalls").textContent = stalls;
};

// Behind a load balancer, the response may come from a node that is not upgraded yet.
const BEFORE_STALLS = { progress: 0, stalls: [] };
const loadChange = async () => {
  const response = await request(at("/v1/cluster/change"));
  change = response.ok ? { ...BEFORE_STALLS, ...await response.json() } : null;
  drawChange();
};
`;
