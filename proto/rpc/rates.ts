/**
 * How processes divide a principal's rates among themselves (R85).
 * @module
 */
import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";

/** The RPC method by which a process reports its demands to a node, which responds with its parts. */
export const ratesMethod = 62;

/** A whole rate. Demands and parts are fractions of a rate, in millionths. */
export const wholeRate = 1_000_000;

const schema = {
  /** What a process would use of a principal's two rates. */
  RateDemand: { principal: "string", requests: "uint", bytes: "uint" },
  /** What a process may use of them. */
  RatePart: {
    requests: "positive",
    bytes: "positive",
    /** The processes that have a demand, this one included. */
    processes: "positive",
  },
  RateDemands: { demands: "RateDemand[]" },
  /** In the order of the demands. */
  RateParts: { parts: "RatePart[]" },
} as const;

type Schema = typeof schema;
export type RateDemand = TypeOf<Schema, "RateDemand">;
export type RatePart = TypeOf<Schema, "RatePart">;

export const rateDemandsCodec: Codec<TypeOf<Schema, "RateDemands">> = codecOf(schema, "RateDemands");
export const ratePartsCodec: Codec<TypeOf<Schema, "RateParts">> = codecOf(schema, "RateParts");
