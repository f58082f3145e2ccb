/** The request and response of a reservation. */
export const reservationSchemas = {
  Reservation: {
    description: "Replaces whatever the id holds or waits for. Without keys, it only releases that",
    type: "object",
    required: ["id"],
    additionalProperties: false,
    properties: {
      id: {
        description: "Chosen at random for each reservation: 16 to 64 letters, digits, `-` or `_`",
        type: "string",
      },
      keys: {
        description: "The keys that the transaction reads and then writes. They are granted together",
        type: "array",
        maxItems: 32,
        items: {
          type: "object",
          required: ["key"],
          additionalProperties: false,
          properties: {
            key: { $ref: "#/components/schemas/Bytes" },
            keyspace: { $ref: "#/components/schemas/KeyspaceOfPart" },
          },
        },
      },
      ttl: {
        description: "Required with keys: how long they stay reserved without a commit, at most 2s",
        type: "string",
      },
      age_ms: {
        description: "The time since the transaction's first start. The oldest is served first",
        type: "integer",
        minimum: 0,
      },
      read: { description: "Reads the keys after they are granted", type: "boolean" },
      exclusive: {
        description:
          "Also delays the transactions without a reservation that compare the revision of one of the keys and write it",
        type: "boolean",
      },
    },
    examples: [{ id: "6f1c0a9e4b7d2358", keys: [{ key: "stock/lamp" }], ttl: "300ms", read: true }],
  },
  ReservationState: {
    description:
      "`granted`: commit with `reservation=ID`. `waiting`: repeat the request. `unavailable`: go on without a reservation",
    type: "object",
    required: ["state"],
    properties: {
      state: { enum: ["granted", "waiting", "unavailable", "released"] },
      waited: { description: "With `granted`: another reservation was ahead", type: "boolean" },
      detail: { description: "With `unavailable`: the cause", type: "string" },
      results: {
        description:
          "With `read`: a separate linearizable read of each key, or null if it failed or the value exceeds 16 KiB",
        type: "array",
        items: { anyOf: [{ $ref: "#/components/schemas/Result" }, { type: "null" }] },
      },
    },
    examples: [{ state: "granted", waited: true, results: [{ value: "7", revision: 1795251623667083 }] }],
  },
} as const;
