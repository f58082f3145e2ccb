/** `unchanged`: the key already has the content that the undo would give it. */
export const revertedResults = ["restored", "deleted", "unchanged"] as const;
/** The schema `UndoneKey` explains them. */
export const skippedResults = [
  "changed",
  "outside",
  "linked",
  "expired",
  "lease",
  "partial",
  "index",
  "duplicate",
] as const;
export type UndoResult = (typeof revertedResults)[number] | (typeof skippedResults)[number];

/** The response of `POST /v1/undo`. */
export const undoSchemas = {
  UndoneKey: {
    description: "What an undo does with a key",
    type: "object",
    required: ["key", "result"],
    properties: {
      key: { $ref: "#/components/schemas/Bytes" },
      result: {
        description:
          "`restored` or `deleted`; `unchanged` if it already has its earlier content. Otherwise it is skipped: it was `changed` again, its transaction wrote `outside` the range or is `linked` to a skipped key or to a change that `type` excludes, its earlier value has `expired` or its `lease` has ended or is full, or it was changed while its transaction's other keys were reverted (`partial`). In a collection, an `index` is younger than the earlier value, or the change built or dropped one; or the earlier value would be a `duplicate` in a unique index",
        type: "string",
        enum: [...revertedResults, ...skippedResults] as readonly UndoResult[],
      },
      value: {
        $ref: "#/components/schemas/Bytes",
        description: "For a restored or skipped key: its earlier value, if that has at most 256 bytes",
      },
      at: {
        description: "For a skipped key: a read at this time returns the state that the undo did not restore",
        type: "integer",
      },
      absent: { description: "For a skipped key: true if it did not exist at that time", type: "boolean" },
    },
  },
  UndoPage: {
    description:
      "One page of an undo. Over all pages, each key with a selected change is counted once; a record of a collection stands for its list and index entries",
    type: "object",
    required: [
      "counts",
      "samples",
      "skipped",
      "index_keys",
      "written",
      "in_doubt",
      "earliest",
      "near_limit",
      "until",
      "resolved",
      "action",
      "cursor",
    ],
    properties: {
      counts: {
        description: "The number of this page's keys for each `result` of UndoneKey",
        type: "object",
        additionalProperties: { type: "integer" },
      },
      samples: {
        type: "array",
        items: { $ref: "#/components/schemas/UndoneKey" },
        description: "Up to 10 keys each that are restored, deleted and unchanged",
      },
      skipped: {
        type: "array",
        items: { $ref: "#/components/schemas/UndoneKey" },
        description: "All keys that this page skips",
      },
      index_keys: {
        description:
          "The lists and index entries with a selected change. They follow their records, so `counts` has only those that are corrected alone",
        type: "integer",
      },
      written: {
        description:
          "The keys that this page has reverted. If it ran out of time, a later page may have some of them in its `counts`",
        type: "integer",
      },
      in_doubt: {
        description: "The keys whose writes had no response in time. A later page counts them",
        type: "integer",
      },
      first: { description: "The first commit time among this page's selected changes", type: "integer" },
      earliest: {
        description:
          "The lowest `since` that the window allows. A dry run without `since` covers no earlier change",
        type: "integer",
      },
      complete: {
        description:
          "True if the window has every change since the keyspace was created. `since` may then be below `earliest`",
        type: "boolean",
      },
      near_limit: {
        description:
          "A shard is near `history_keep_bytes`, so the undo's own writes may drop changes that it has yet to revert",
        type: "boolean",
      },
      until: {
        description: "The last commit time that is selected. Pass a dry run's to the real run",
        type: "integer",
      },
      resolved: {
        description: "A commit time below that of every write since the first page",
        type: "integer",
      },
      action: { description: "The action of the undo's own writes", type: "string" },
      cursor: {
        description:
          "Continues the undo, with the same parameters; null on the last page. A page with a cursor may count no key",
        type: ["string", "null"],
      },
    },
    examples: [
      {
        counts: {
          restored: 1,
          deleted: 0,
          unchanged: 0,
          changed: 1,
          outside: 0,
          linked: 0,
          expired: 0,
          lease: 0,
          partial: 0,
          index: 0,
          duplicate: 0,
        },
        samples: [{ key: "users/ada", result: "restored", value: "Ada" }],
        skipped: [{ key: "users/bob", result: "changed", value: "Bob", at: 1772366400000006 }],
        index_keys: 0,
        written: 1,
        in_doubt: 0,
        first: 1772366400000000,
        earliest: 1772280300000001,
        near_limit: false,
        until: 1772366700000000,
        resolved: 1772366700000000,
        action: "undo-3fa9c1d207be",
        cursor: null,
      },
    ],
  },
} as const;
