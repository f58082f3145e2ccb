import { json, parseTuple, tuple } from "kvorum";
import { startTestCluster } from "kvorum/testing";
import { expect, it } from "vitest";
import * as z from "zod";

it("the examples of the guide to collections work", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 1 });
  const kv = cluster.client();
  const shown: string[][] = [];
  const show = (...lists: (readonly { key: string }[])[]): unknown =>
    shown.push(...lists.map((list) => list.map(({ key }) => key)));

  const User = z.object({ email: z.string(), age: z.number(), city: z.string().optional() });
  const users = kv.collection("users", {
    codec: json(User),
    indexes: {
      email: { by: (user) => user.email, unique: true },
      age: { by: (user) => user.age },
      place: { by: (user) => [user.city, user.age] },
    },
  });

  await users.put("ada", { email: "ada@example.com", age: 36, city: "London" });
  const ada = await users.index("email").get("ada@example.com"); // { key: "ada", value, revision }, or null
  const oldest = await users.index("age").scan({ start: 18 }, { reverse: true, limit: 20 }).toArray();

  const Post = z.object({ tags: z.array(z.string()), slugs: z.array(z.string()) });
  const posts = kv.collection("posts", {
    codec: json(Post),
    indexes: { tag: { each: (post) => post.tags }, slug: { each: (post) => post.slugs, unique: true } },
  });

  await posts.put("p1", { tags: ["raft", "rocksdb"], slugs: ["logs", "on-logs"] });
  const tagged = await posts.index("tag").scan({ prefix: "r" }).toArray(); // p1, once
  const post = await posts.index("slug").get("on-logs");

  expect([tagged.length, post?.key]).toEqual([1, "p1"]);

  await kv.transaction(async (tx) => {
    await users.in(tx).put("bob", { email: "bob@example.com", age: 17 });
    tx.increment("signups");
  });

  for await (const page of users.index("age").scan({}, { limit: 1 }).pages()) {
    const { entries, cursor } = page;
    const rest = cursor ? await users.index("age").scan({}, { cursor }).toArray() : [];
    show(entries, rest);
  }

  await users.buildIndex("place");

  const { records, duplicates, invalid } = await users.buildIndex("email", { dryRun: true });
  const shared = duplicates.map(({ value, keys }) => `${value} belongs to ${keys.join(" and ")}`);
  const rejected = invalid.map((error) => `${error.key}: ${error.message}`);

  expect([records, shared, rejected]).toEqual([2, [], []]);

  const wrong = await users.checkIndexes(); // the keys of up to 1,000 records whose entries are wrong
  if (wrong.length > 0) await users.checkIndexes({ repair: true });

  const orders = kv.at(tuple("orders", "ada"));
  await orders.put(tuple(9), "lamp");
  await orders.put(tuple(10), "desk");
  const later = await orders.scan({ start: tuple(2) }).toArray();
  const numbers = later.map(({ key }) => parseTuple(key)); // [[9], [10]]

  expect([ada?.key, oldest.length, shown, wrong, numbers]).toEqual([
    "ada",
    1,
    [["bob"], ["ada"]],
    [],
    [[9], [10]],
  ]);
});
