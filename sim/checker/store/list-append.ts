/**
 * Strict serializability of transactions that append unique elements to lists and read whole lists, by the
 * method of Elle (Kingsbury and Alvaro, 2020). A read reveals the order of all earlier appends to its key, so
 * the dependencies between transactions can be inferred without a search, and long histories can be checked.
 * The history is valid if these dependencies and the real-time order have no cycle.
 *
 * A list is stored as text, in which each element ends with a space.
 * @module
 */
import { entryOf } from "../entry-of.ts";
import type { Verdict } from "../linearizability.ts";
import { DependencyGraph } from "./dependency-graph.ts";
import { appliedOps, compareMoments, describeStoreOperation, type StoreOperation } from "./history.ts";

interface Read {
  readonly operation: StoreOperation;
  readonly elements: readonly string[];
}

/** All accesses to one key. */
interface List {
  readonly key: string;
  readonly appenders: Map<string, StoreOperation>;
  readonly reads: Read[];
}

/** A proof that the history is invalid. */
interface Anomaly {
  readonly why: string;
  readonly operations: readonly StoreOperation[];
}

const realTime = "returned before the call of";

/** Checks operations that have only appends and gets, and no conditions. */
export function checkListAppends(operations: readonly StoreOperation[]): Verdict {
  const lists = listsOf(operations);
  const anomaly =
    firstOf(operations, internalAnomaly) ?? firstOf(lists, listAnomaly) ?? cycleAnomaly(operations, lists);
  if (anomaly === undefined) return { ok: true };
  return {
    ok: false,
    undecided: false,
    why: anomaly.why,
    around: anomaly.operations.map(describeStoreOperation),
  };
}

function firstOf<T>(all: readonly T[], find: (one: T) => Anomaly | undefined): Anomaly | undefined {
  for (const one of all) {
    const anomaly = find(one);
    if (anomaly !== undefined) return anomaly;
  }
  return undefined;
}

function listsOf(operations: readonly StoreOperation[]): readonly List[] {
  const lists = new Map<string, List>();
  const listOf = (key: string): List => entryOf(lists, key, () => ({ key, appenders: new Map(), reads: [] }));
  for (const operation of operations) {
    for (const op of operation.call.then)
      if (op.kind === "append") listOf(op.key).appenders.set(op.value.trim(), operation);
    for (const { op, result } of appliedOps(operation)) {
      if (op.kind !== "get" || result === undefined) continue;
      const elements = result.kind === "found" ? result.value.trim().split(" ") : [];
      listOf(op.key).reads.push({ operation, elements });
    }
  }
  return [...lists.values()];
}

/**
 * Within a transaction, a read ends with the transaction's earlier appends, and contains none of its later
 * ones.
 */
function internalAnomaly(operation: StoreOperation): Anomaly | undefined {
  const ops = appliedOps(operation);
  for (const [i, { op, result }] of ops.entries()) {
    if (op.kind !== "get" || result === undefined) continue;
    const own = (some: typeof ops): string[] =>
      some.flatMap((other) => (other.op.kind === "append" && other.op.key === op.key ? other.op.value : []));
    const text = ` ${result.kind === "found" ? result.value : ""}`;
    const seesLater = own(ops.slice(i)).some((element) => text.includes(` ${element}`));
    if (seesLater || !text.endsWith(` ${own(ops.slice(0, i)).join("")}`))
      return { why: `a read of ${op.key} contradicts its own transaction`, operations: [operation] };
  }
  return undefined;
}

function longestRead({ reads }: List): Read | undefined {
  return reads.reduce<Read | undefined>(
    (longest, read) => (read.elements.length > (longest?.elements.length ?? -1) ? read : longest),
    undefined,
  );
}

/**
 * Every read of a list is a prefix of the longest, which has each element once and only those that were
 * committed.
 */
function listAnomaly(list: List): Anomaly | undefined {
  const { key, appenders, reads } = list;
  const longest = longestRead(list);
  if (longest === undefined) return undefined;
  const { operation: reader, elements } = longest;
  const other = reads.find((read) => read.elements.some((element, i) => element !== elements[i]));
  if (other !== undefined)
    return { why: `two reads of ${key} disagree on its order`, operations: [other.operation, reader] };
  const seen = new Set<string>();
  for (const element of elements) {
    const appender = appenders.get(element);
    if (appender === undefined)
      return { why: `${element} was never appended to ${key}`, operations: [reader] };
    const operations = [appender, reader];
    if (seen.has(element)) return { why: `${element} was appended to ${key} twice`, operations };
    if (appender.outcome?.kind === "notApplied" || appender.outcome?.kind === "stopped")
      return { why: `aborted read (G1a): ${key} contains ${element}, whose transaction failed`, operations };
    seen.add(element);
  }
  return undefined;
}

function cycleAnomaly(operations: readonly StoreOperation[], lists: readonly List[]): Anomaly | undefined {
  // A transaction of unknown outcome has committed, as a whole, if any of its appends was read.
  const committed = new Set(operations.filter(({ outcome }) => outcome?.kind === "applied"));
  for (const list of lists) {
    for (const element of longestRead(list)?.elements ?? []) {
      const appender = list.appenders.get(element);
      if (appender !== undefined) committed.add(appender);
    }
  }
  const graph = new DependencyGraph<StoreOperation>();
  for (const list of lists) addDataEdges(graph, list, committed);
  addRealTimeEdges(graph, committed);
  const cycle = graph.findCycle();
  if (cycle === undefined) return undefined;
  const reasons = cycle.map(({ from, to, reason }) => `#${from.id} ${reason} #${to.id}`);
  return { why: `dependency cycle: ${reasons.join("; ")}`, operations: cycle.map(({ from }) => from) };
}

function addDataEdges(
  graph: DependencyGraph<StoreOperation>,
  list: List,
  committed: ReadonlySet<StoreOperation>,
): void {
  const { key, appenders, reads } = list;
  const order = longestRead(list)?.elements ?? [];
  const read = new Set(order);
  const unread = [...appenders].filter(([element, by]) => committed.has(by) && !read.has(element));
  const appenderAt = (i: number): StoreOperation | undefined => appenders.get(order[i] ?? "");
  /**
   * The appends that directly follow the first `length` elements. Those that no client read follow all
   * others.
   */
  const following = (length: number): readonly (readonly [string, StoreOperation])[] => {
    const next = appenderAt(length);
    return next === undefined ? unread : [[order[length] ?? "", next]];
  };
  for (const [i, element] of order.entries()) {
    const appender = appenderAt(i);
    if (appender === undefined) continue;
    for (const [later, by] of following(i + 1))
      graph.add(appender, by, `appended ${element} to ${key} before the ${later} of`);
  }
  for (const { operation, elements } of reads) {
    const appender = appenderAt(elements.length - 1);
    if (appender !== undefined)
      graph.add(appender, operation, `appended ${elements.at(-1)} to ${key}, which was read by`);
    for (const [later, by] of following(elements.length))
      graph.add(operation, by, `read ${key} without the ${later} of`);
  }
}

/** Adds an edge from each response to the later calls, except those that other such edges imply. */
function addRealTimeEdges(
  graph: DependencyGraph<StoreOperation>,
  committed: ReadonlySet<StoreOperation>,
): void {
  const events = [...committed].flatMap((operation) => {
    const { called, returned, outcome } = operation;
    const call = { operation, at: called, isCall: true };
    if (outcome?.kind !== "applied" || returned === undefined) return [call];
    return [call, { operation, at: returned, isCall: false }];
  });
  const latest = new Set<StoreOperation>();
  const preceding = new Map<StoreOperation, readonly StoreOperation[]>();
  for (const { operation, isCall } of events.sort((a, b) => compareMoments(a.at, b.at))) {
    if (isCall) {
      preceding.set(operation, [...latest]);
      for (const earlier of latest) graph.add(earlier, operation, realTime);
    } else {
      for (const earlier of preceding.get(operation) ?? []) latest.delete(earlier);
      latest.add(operation);
    }
  }
}
