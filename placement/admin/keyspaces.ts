import { defaultSlots, isName } from "#proto";
import { defaultKeyspace, planKeyspace } from "../checkers/keyspaces.ts";
import { nameRule } from "../state/apply/result.ts";
import { findKeyspace } from "../state/state.ts";
import {
  type AdminContext,
  type Answer,
  type Asked,
  carryOut,
  demandKeyspace,
  type Missing,
} from "./context.ts";
import { type Parameters, Refusal } from "./parameters.ts";

const slotsMax = 65_536;
/** Range keyspaces begin with bounds of two bytes. */
const shardsMax = 65_536;

/** `{name, partition?, slots?, shards?, replicas?}`; what is left out is as at the bootstrap. */
export function createKeyspace(context: AdminContext, parameters: Parameters, answer: Answer): void {
  const { model } = context;
  const wish = model.state.cluster?.defaultKeyspace;
  const keyspace = parameters.need("name");
  const partition = parameters.choice("partition", ["hash", "range"] as const) ?? wish?.partition ?? "hash";
  const asked = parameters.whole("slots", 1, slotsMax);
  const byDefault = partition === "hash" ? Math.min(wish?.shards ?? 16, asked ?? slotsMax) : 1;
  const shards = parameters.whole("shards", 1, shardsMax) ?? byDefault;
  const own = parameters.whole("replicas", 1, 5);
  const replicas = own ?? model.settings.replicas;
  parameters.end();
  if (!isName(keyspace)) throw new Refusal("bad_parameter", `name: must be ${nameRule}`);
  if (replicas % 2 === 0) throw new Refusal("bad_parameter", "replicas: must be one of 1, 3, 5");
  const slots = slotsOf(partition, asked, shards);
  if (findKeyspace(model.state, keyspace) !== undefined) {
    throw new Refusal("conflict", `keyspace ${keyspace} already exists`);
  }
  const wanted = { keyspace, partition, shards, slots, replicas };
  const command = planKeyspace(model, own === undefined ? wanted : { ...wanted, ownReplicas: true });
  if (typeof command === "string") {
    const reason = `${command}: start more nodes or request fewer replicas`;
    throw new Refusal("blocked", reason, { blockers: [{ reason }] });
  }
  const hash = partition === "hash" ? { slots } : {};
  const body = { name: keyspace, partition, ...hash, shards, replicas };
  carryOut(context, { command, status: 201, body, isOperation: false }, answer);
}

/** The answer that a keyspace is made, held back until each of its shards has a leader and all its replicas. */
export function whenBorn({ waitFor }: AdminContext, { name }: Asked, answer: Answer): Answer {
  const missing: Missing = ({ state }) => {
    const keyspace = typeof name === "string" ? findKeyspace(state, name) : undefined;
    const shards = [...state.shards.values()].filter((row) => row.descriptor.keyspace === keyspace?.id);
    const coming = shards.filter((row) => row.creation !== undefined).length;
    return coming === 0 ? undefined : `${coming} of ${shards.length} shards of ${name} are being created`;
  };
  return (response) => {
    if (response.kind !== "ok") return answer(response);
    waitFor(missing, (detail) => answer(detail === undefined ? response : { kind: "pending", detail }));
  };
}

function slotsOf(partition: "hash" | "range", asked: number | undefined, shards: number): number {
  if (partition === "range") {
    if (asked !== undefined) throw new Refusal("bad_parameter", "slots: not allowed for a range keyspace");
    return 0;
  }
  const slots = asked ?? defaultSlots(shards);
  if ((slots & (slots - 1)) !== 0) throw new Refusal("bad_parameter", "slots: must be a power of two");
  if (shards > slots)
    throw new Refusal("bad_parameter", `shards: must not exceed the number of slots (${slots})`);
  return slots;
}

/** `{name}`: all its data goes. */
export function deleteKeyspace(context: AdminContext, parameters: Parameters, answer: Answer): void {
  const { model } = context;
  const name = parameters.need("name");
  parameters.end();
  const { id } = demandKeyspace(model, name);
  if (name === defaultKeyspace) {
    throw new Refusal("conflict", "the default keyspace cannot be deleted");
  }
  const shards = [...model.shards.values()].filter((shard) => shard.descriptor.keyspace === id);
  const total = shards.reduce((sum, shard) => sum + shard.present.size, 0);
  const reason = `delete keyspace ${name} and its ${shards.length} shards`;
  const command = { name: "keyspace.delete", id, total, reason } as const;
  carryOut(context, { command, status: 202, body: {}, isOperation: true }, answer);
}
