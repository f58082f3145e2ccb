/** The values that the recording `version-11.tar.gz` has written through schemas. @module */
import * as v from "valibot";
import * as z from "zod";
import type { Codec, json, Kvorum, View } from "#client";

/** What a release has stored for a value, and what it reads from that, as JSON. */
export interface RecordedValue {
  readonly stored: unknown;
  readonly read: unknown;
}

interface SchemaValue {
  readonly codec: Codec<unknown>;
  /** Writes the key `value` of a view with the codec. `raw` is the same view without it. */
  write(view: View<unknown>, raw: View): Promise<unknown>;
}

/** The values by name, with the codecs of one build. */
export function schemaValues(codecOf: typeof json): Readonly<Record<string, SchemaValue>> {
  const put = (codec: object, value: unknown): SchemaValue => ({
    codec: codec as Codec<unknown>,
    write: (view) => view.put("value", value),
  });
  const rewritten = (codec: object, stored: object): SchemaValue => ({
    codec: codec as Codec<unknown>,
    write: async (view, raw) => {
      await raw.put("value", stored);
      await view.update("value", (value) => value);
    },
  });
  const mask = (card: string): string => card.slice(-4).padStart(card.length, "*");
  const Price = z.object({ price: z.number().transform((cents) => cents / 100) });
  const encode = ({ price }: z.infer<typeof Price>) => ({ price: Math.round(price * 100) });
  const User = z.object({ version: z.literal(2), fullName: z.string() });
  const upgrade = (user: Record<string, unknown>) =>
    user["version"] === 2 ? user : { version: 2, fullName: user["name"] };
  const oldUser = { version: 1, name: "Ada" };
  const lowercase = v.pipe(v.string(), v.trim(), v.toLowerCase());
  return {
    trimmed: put(codecOf(z.object({ name: z.string().trim() })), { name: " Ada " }),
    masked: put(codecOf(z.object({ card: z.string().transform(mask) })), { card: "4111111111111111" }),
    rounded: put(codecOf(z.number().transform(Math.round)), 2.6),
    date: put(codecOf(z.object({ born: z.coerce.date() })), { born: new Date("1815-12-10") }),
    stripped: put(codecOf(z.object({ name: z.string() })), { name: "Ada", password: "secret" }),
    default: put(codecOf(z.object({ plan: z.string().default("free") })), {}),
    fallback: rewritten(codecOf(z.object({ plan: z.enum(["free"]).catch("free") })), { plan: "gold" }),
    encoded: put(codecOf(Price, { encode }), { price: 19.99 }),
    "converted without encode": rewritten(codecOf(Price), { price: 1_999 }),
    "unknown field": rewritten(codecOf(z.object({ name: z.string() })), { name: "Ada", city: "London" }),
    "old version": { ...put(codecOf(User, { upgrade }), {}), write: (_, raw) => raw.put("value", oldUser) },
    "upgraded version": rewritten(codecOf(User, { upgrade }), oldUser),
    valibot: put(codecOf(v.object({ email: lowercase, tags: v.optional(v.array(v.string()), []) })), {
      email: " Ada@Example.com ",
    }),
  };
}

/** The view of a value. Without a codec, it reads the stored form. */
export function viewOfValue(kv: Kvorum, name: string): View {
  return kv.keyspace("schemas").at(`${name}/`);
}

/** Reads a value through its schema and without it. The results pass through JSON, as in the recording. */
export async function readValue(kv: Kvorum, name: string, codec: Codec<unknown>): Promise<RecordedValue> {
  const raw = viewOfValue(kv, name);
  const [stored, read] = [await raw.get("value"), await raw.at("", codec).get("value")];
  return JSON.parse(JSON.stringify({ stored: stored?.value, read: read?.value }));
}
