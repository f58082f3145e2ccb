// @module-tag slow
/** Calls every public function of the client with one wrong argument. */
import { inspect } from "node:util";
import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { KvorumError } from "../base/errors.ts";
import { type Kind, openSurfaces, Slot } from "../testing/surface.ts";

// A constructor with wrong options has no seam to warn through.
vi.spyOn(process, "emitWarning").mockImplementation(() => {});

const { fixture, surfaces } = await openSurfaces();

/** Values of no type that the client takes anywhere. */
const foreign = [Symbol("s"), Number.NaN, Promise.resolve("k"), new Error("e"), new Map([[1, 2]]), /k/];
const notText = [
  true,
  1.5,
  ["k"],
  () => "k",
  new Date(0),
  new Uint16Array(1),
  new ArrayBuffer(1),
  ...foreign,
];

const wrong: Readonly<Record<Kind, readonly unknown[]>> = {
  key: [null, 7, 7n, {}, ...notText],
  string: [true, {}, () => "k", ...foreign],
  name: [null, "", "..", {}, ...notText],
  integer: [null, "", "x", 2 ** 53, {}, ...notText],
  duration: ["", "3600", "0s", "5 minutes", true, {}, [500], new Date(5), ...foreign],
  flag: ["yes", 2, {}, [], ...foreign.filter((value) => !Number.isNaN(value))],
  function: [true, {}, [], ...foreign],
  object: ["k", 7, true, {}, [], () => {}, ...foreign],
  iterable: [null, "k", 7, {}, [7], [[7, "v"]], () => {}, Uint8Array.of(1), ...foreign],
  value: [
    7n,
    () => {},
    Object.create({ then: () => {} }),
    new Date(Number.NaN),
    ...foreign,
    ...foreign.map((field) => [{ field }]).slice(1),
  ],
  part: ["\ud800", 1n << 127n, {}, [], new Date(Number.NaN), new Uint16Array(1), ...foreign],
  choice: ["", "key", true, {}, ...foreign],
  hint: [],
};
/** In the place of an object or a list. */
const notContainer = ["10s", true, () => {}, Symbol("s"), Promise.resolve({}), new Map(), new Date(0)];

type Path = readonly string[];

/** Every place in the arguments, with the values that must be rejected there. */
function placesIn(node: unknown, path: Path = []): { path: Path; values: readonly unknown[] }[] {
  if (node instanceof Slot)
    return [{ path, values: [...wrong[node.kind], ...(node.isRequired ? [undefined] : [])] }];
  const inner = Object.entries(node as object).flatMap(([name, own]) => placesIn(own, [...path, name]));
  return path.length === 0 ? inner : [{ path, values: notContainer }, ...inner];
}

/** The valid arguments, with `value` at `path`. */
function build(node: unknown, path: Path | undefined, value?: unknown): unknown {
  if (path?.length === 0) return value;
  if (node instanceof Slot) return node.valid;
  const entries = Object.entries(node as object).map(
    ([name, own]) => [name, build(own, path?.[0] === name ? path.slice(1) : undefined, value)] as const,
  );
  return Array.isArray(node) ? entries.map(([, own]) => own) : Object.fromEntries(entries);
}

function methodsOf(target: object): string[] {
  const names = new Set<string>();
  for (
    let own = target;
    own !== Object.prototype && own !== Map.prototype;
    own = Object.getPrototypeOf(own)
  ) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(own)))
      if (
        typeof value === "function" &&
        name !== "constructor" &&
        !(target instanceof Map && name in Map.prototype)
      )
        names.add(name);
  }
  return [...names].sort();
}

interface Outcome {
  readonly error: unknown;
  readonly isSent: boolean;
  /** Whether the function returned a promise, and did not throw. */
  readonly isAsync: boolean;
}

/** Calls a method, and then does what makes its result send a request. */
async function attempt(surface: string, method: string, path?: Path, value?: unknown): Promise<Outcome> {
  const { open, methods } = surfaces[surface]!;
  const args = Object.values(build(methods[method], path, value) as object);
  fixture.received.length = 0;
  let isAsync = false;
  try {
    await open(async (target) => {
      const result = (target as Record<string, (...args: unknown[]) => unknown>)[method]!(...args);
      isAsync = result instanceof Promise && !(Symbol.asyncIterator in result);
      if (surface === "op") await fixture.kv.batch([result as never]);
      else if (surface === "when") await fixture.kv.txn({ if: [result as never] });
      else if (Symbol.asyncIterator in Object(result))
        for await (const _ of result as AsyncIterable<unknown>) break;
      else await result;
    });
    return { error: undefined, isSent: fixture.received.length > 0, isAsync };
  } catch (error) {
    return { error, isSent: fixture.received.length > 0, isAsync };
  }
}

describe.each(Object.entries(surfaces))("R66: %s", (surface, { open, methods }) => {
  const places = Object.entries(methods).flatMap(([method, parameters]) =>
    placesIn(parameters).map((place) => ({ method, ...place })),
  );

  it("has an entry in testing/surface.ts for each method", async () => {
    expect(await open(methodsOf)).toEqual(Object.keys(methods).sort());
  });

  it("accepts valid arguments silently, and rejects each wrong one by name before anything is sent", async () => {
    const faults: string[] = [];
    for (const { method, path, values } of places) {
      fixture.warnings.length = 0;
      const valid = await attempt(surface, method);
      if (valid.error !== undefined && !KvorumError.is(valid.error, "forbidden")) throw valid.error;
      expect(fixture.warnings).toEqual([]);
      const name = path.findLast((part) => !/^\d/.test(part)) ?? "";
      for (const value of values) {
        // The constructor takes addresses in the place of its options.
        if (method === "Kvorum" && path.length === 1 && typeof value === "string") continue;
        const { error, isSent, isAsync } = await attempt(surface, method, path, value);
        const isNamed =
          name === "value" && method !== "get"
            ? KvorumError.is(error, "invalid_value")
            : KvorumError.is(error, "bad_parameter") &&
              error.message.includes(method === "Kvorum" ? method : name);
        if (!isNamed || isSent || isAsync !== valid.isAsync)
          faults.push(
            `${method} ${path.join(".")} = ${inspect(value)}: ${error}; sent ${isSent}, async ${isAsync}`,
          );
      }
    }
    expect(faults).toEqual([]);
  });

  it.runIf(places.length > 0)("throws nothing but a KvorumError, whatever the argument", async () => {
    const anything = fc.anything({
      key: fc.constantFrom(
        "prefix",
        "key",
        "start",
        "end",
        "all",
        "ttl",
        "id",
        "href",
        "length",
        "__proto__",
        "x",
      ),
      withBigInt: true,
      withBoxedValues: true,
      withDate: true,
      withMap: true,
      withNullPrototype: true,
      withSet: true,
      withSparseArray: true,
      withTypedArray: true,
      maxDepth: 2,
    });
    const property = fc.property(fc.constantFrom(...places), anything, async ({ method, path }, value) => {
      const { error, isSent } = await attempt(surface, method, path, value);
      if (error === undefined) return;
      expect(error).toBeInstanceOf(KvorumError);
      expect(KvorumError.is(error, "forbidden")).toBe(isSent);
    });
    await fc.assert(property, { numRuns: Math.min(500, 20 * places.length) });
  });
});
