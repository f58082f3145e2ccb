import { json } from "kvorum";
import { startTestCluster } from "kvorum/testing";
import { expect, it } from "vitest";
import * as z from "zod";

it("the examples of the guide to changing a schema work", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 1 });
  const kv = cluster.client();
  const stored = async (key: string): Promise<unknown> => (await kv.get(`users/${key}`))?.value;

  const UserV1 = z.object({ name: z.string(), age: z.number() });
  const UserV2 = UserV1.extend({ city: z.string().optional() });
  const oldRelease = kv.at("users/", json(UserV1));
  const newRelease = kv.at("users/", json(UserV2));

  await newRelease.put("ada", { name: "Ada", age: 36, city: "London" });
  await oldRelease.update("ada", (user) => user && { ...user, age: 37 });
  const ada = await newRelease.get("ada"); // { name: "Ada", age: 37, city: "London" }

  expect(ada?.value).toEqual({ name: "Ada", age: 37, city: "London" });

  const UserV3 = UserV2.extend({ plan: z.enum(["free", "paid"]) });
  const users = kv.at("users/", json(UserV3, { upgrade: (user) => ({ plan: "free", ...user }) }));

  for await (const { key } of users.scan({}, { keysOnly: true })) await users.update(key, (user) => user);

  expect(await stored("ada")).toEqual({ name: "Ada", age: 37, city: "London", plan: "free" });

  const withoutAge = json(UserV3.omit({ age: true }), { upgrade: ({ age: _, ...user }) => user });
  await kv.at("users/", withoutAge).update("ada", (user) => user);

  expect(await stored("ada")).toEqual({ name: "Ada", city: "London", plan: "free" });

  const UserV4 = z.object({ fullName: z.string() });
  const renamed = json(UserV4, { upgrade: ({ name, ...user }) => ({ fullName: name, ...user }) });

  await kv.at("users/", renamed).update("ada", (user) => user);
  expect(await stored("ada")).toEqual({ fullName: "Ada", city: "London", plan: "free" });

  const Product = z.object({ price: z.number().transform((cents) => cents / 100) });
  const encode = ({ price }: z.infer<typeof Product>) => ({ price: Math.round(price * 100) });
  await kv.at("products/", json(Product, { encode })).put("lamp", { price: 20 }); // stores 2000

  expect((await kv.get("products/lamp"))?.value).toEqual({ price: 2000 });

  const Cart = z.object({ lines: z.array(z.object({ sku: z.string(), count: z.number() })) });
  await kv.put("carts/ada", { lines: [{ sku: "lamp", count: 1, colour: "red" }] });
  await kv.at("carts/", json(Cart)).update("ada", (cart) => {
    const lines = cart?.lines ?? [];
    return { lines: lines.map((line) => ({ ...line, count: line.count + 1 })) }; // keeps colour
  });

  expect((await kv.get("carts/ada"))?.value).toEqual({ lines: [{ sku: "lamp", count: 2, colour: "red" }] });
});
