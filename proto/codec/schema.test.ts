import { expect, expectTypeOf, it } from "vitest";
import { joinReplyCodec, joinRequestCodec } from "../placement/join.ts";
import { nodeReportCodec, reportReplyCodec } from "../placement/reports.ts";
import { decode, encode, ProtocolError } from "./msgpack.ts";
import { codecOf, type TypeOf } from "./schema.ts";

const schema = {
  Point: { x: "int", y: "int" },
  Shape: { origin: "...Point", corners: "Point[]", colour: ["red", "blue"], name: "string?", filled: "flag" },
} as const;

it("derives the type and the field layout from one declaration", () => {
  type Point = { readonly x: number; readonly y: number };
  expectTypeOf<TypeOf<typeof schema, "Shape">>().toEqualTypeOf<{
    readonly origin: Point;
    readonly corners: readonly Point[];
    readonly colour: "red" | "blue";
    readonly name?: string;
    readonly filled?: true;
  }>();
  const codec = codecOf(schema, "Shape");
  const shape = { origin: { x: 1, y: -2 }, corners: [{ x: 3, y: 4 }], colour: "red" } as const;
  expect(decode(codec.encode(shape))).toEqual([1, -2, [[3, 4]], "red", null, false]);
  expect(codec.decode(codec.encode(shape))).toStrictEqual(shape);
});

it("rejects a declaration that names an unknown type", () => {
  expect(() => codecOf({ Line: { from: "Point" } }, "Line")).toThrow("unknown type Point");
});

it.each([
  { name: "no MessagePack", bytes: Uint8Array.of(0xc1) },
  { name: "no array", bytes: encode({ a: 1 }) },
  { name: "too few fields", bytes: encode([]) },
  { name: "a variant named like a built-in property", bytes: encode(["constructor"]) },
  { name: "a wrong type", bytes: encode(["joined", 7]) },
])("rejects a malformed message: $name", ({ bytes }) => {
  for (const decode of [
    joinReplyCodec.decode,
    joinRequestCodec.decode,
    nodeReportCodec.decode,
    reportReplyCodec.decode,
  ]) {
    expect(() => decode(bytes)).toThrow(ProtocolError);
  }
});
