/**
 * Stored tokens: their records and limits, and the messages that distribute them (R83).
 * @module
 */
import { type Codec, codecOf, type TypeOf } from "./codec/schema.ts";
import { accessLevels } from "./token-file.ts";

/** Starts the secret of every stored token. */
export const secretPrefix = "kvorum_";

const secretForm = new RegExp(`^${secretPrefix}[0-9a-f]{64}$`);

/** The prefix alone proves nothing: users choose their file tokens, and send them to open servers too. */
export function hasSecretForm(token: string): boolean {
  return secretForm.test(token);
}

/**
 * A process trusts its table of tokens for this long after it sent a poll that placement's leader confirmed.
 * That covers two held polls, and a second of delay (R100).
 */
export const tokenTrustMs = 2_000;

export const tokenLimits = {
  tokensMax: 1_000,
  grantsMax: 32,
  /** The keyspace names and prefixes of one token together. With `tokensMax` it bounds the table's size. */
  grantBytesMax: 2_048,
  /** The replaced secrets of one token that are still valid. */
  replacedMax: 4,
  overlapMsMax: 2_592_000_000,
} as const;

/** A `TokenRequest` to a member of placement, and to any other node. */
export const tokenMethods = { placement: 53, peer: 54 } as const;

const records = {
  /** Without a keyspace, it covers all keys and all other resources. A prefix needs a keyspace. */
  TokenGrant: { role: "TokenRole", keyspace: "string?", prefix: "string?" },
  /** The SHA-256 of a secret that a rotation has replaced, and the end of its overlap. */
  ReplacedSecret: { digest: "bytes", untilMicros: "uint" },
  StoredToken: {
    /** The version of the table that first had the token. A later token of the same name has another id. */
    id: "positive",
    name: "string",
    /** The SHA-256 of the secret. */
    digest: "bytes",
    replaced: "ReplacedSecret[]",
    grants: "TokenGrant[]",
    createdMicros: "uint",
    rotatedMicros: "uint?",
    expiresMicros: "uint?",
    requestsPerS: "positive?",
    bytesPerS: "positive?",
  },
  TokenUse: { id: "positive", atMicros: "uint" },
} as const;

export type TokenTypes = typeof records & { readonly TokenRole: typeof accessLevels };
export const tokenTypes: TokenTypes = { ...records, TokenRole: accessLevels };

const messages = {
  TokenRequest: {
    /** The version of the sender's table. Absent if it has none, which requests a linearizable read. */
    version: "uint?",
    uses: "TokenUse[]",
  },
  TokenReply: {
    tag: "kind",
    variants: {
      /**
       * `ageMs` is the time since placement's leader last confirmed `version`; `tokenTrustMs` for a first
       * table from a follower. `tokens` is an encoded list, present if the sender's table is older.
       */
      table: { version: "uint", ageMs: "uint", tokens: "bytes?" },
      none: { leader: "positive?" },
    },
  },
} as const;

type Schema = TokenTypes & typeof messages;
const schema: Schema = { ...tokenTypes, ...messages };

export type TokenGrant = TypeOf<Schema, "TokenGrant">;
export type StoredToken = TypeOf<Schema, "StoredToken">;
export type TokenUse = TypeOf<Schema, "TokenUse">;
export type TokenRequest = TypeOf<Schema, "TokenRequest">;
export type TokenReply = TypeOf<Schema, "TokenReply">;

export const tokenListCodec: Codec<readonly StoredToken[]> = codecOf(schema, "StoredToken[]");
export const tokenRequestCodec: Codec<TokenRequest> = codecOf(schema, "TokenRequest");
export const tokenReplyCodec: Codec<TokenReply> = codecOf(schema, "TokenReply");
