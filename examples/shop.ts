/** A shop over HTTP: unique email addresses, a checkout that never oversells, and a job for each order. */
import { createServer, type IncomingMessage, type Server } from "node:http";
import { json as readJson } from "node:stream/consumers";
import { counter, json, Kvorum, KvorumError, parseTuple, tuple } from "kvorum";
import * as z from "zod";

const Customer = z.object({ email: z.email() });
const Basket = z.object({ customer: z.string(), product: z.string(), quantity: z.int().positive() });
const Order = Basket.extend({ placedAt: z.iso.datetime() });

type Reply = [status: number, body: unknown];
type Route = (id: string, request: IncomingMessage) => Promise<Reply>;

function routesOf(kv: Kvorum): Record<string, Route> {
  const customers = kv.collection("customers", {
    codec: json(Customer),
    indexes: { email: { by: (customer) => customer.email, unique: true } },
  });
  const orders = kv.collection("orders", {
    codec: json(Order),
    indexes: { customer: { by: (order) => [order.customer, order.placedAt] } },
  });

  /** The stock, the order and its job change together or not at all. */
  const checkOut = (id: string, basket: z.infer<typeof Basket>) =>
    kv.transaction(async (tx): Promise<Reply> => {
      const stock = tx.at("stock/", counter);
      const [placed, customer, left] = await Promise.all([
        orders.in(tx).get(id),
        customers.in(tx).get(basket.customer),
        stock.get(basket.product),
      ]);
      // The caller chooses the id, so it can repeat a request whose response was lost.
      if (placed !== null) return [200, placed.value];
      if (customer === null || left === null) return [404, { error: "no such customer or product" }];
      if (left.value < basket.quantity) return [409, { error: `only ${left.value} left` }];
      const order = { ...basket, placedAt: new Date().toISOString() };
      stock.put(basket.product, left.value - basket.quantity);
      await orders.in(tx).put(id, order);
      tx.queue("sales", json(Order)).add(order);
      return [201, order];
    });

  return {
    "PUT customers": async (id, request) => {
      const customer = await bodyOf(request, Customer);
      await customers.put(id, customer);
      return [200, customer];
    },
    "GET emails": async (email) => {
      const customer = await customers.index("email").get(email);
      return customer === null ? [404, { error: "no such address" }] : [200, { customer: customer.key }];
    },
    "PUT orders": async (id, request) => checkOut(id, await bodyOf(request, Basket)),
    "GET customers": async (id) => {
      const index = orders.index("customer");
      const [count, latest] = await Promise.all([
        index.count({ prefix: [id] }),
        index.scan({ prefix: [id] }, { reverse: true, limit: 10 }).toArray(),
      ]);
      return [200, { orders: count, latest: latest.map(({ key }) => key) }];
    },
    "GET sales": async (product) => {
      const days = await kv.at(tuple("sales", product), counter).scan({}).toArray();
      return [200, days.map(({ key, value }) => ({ day: parseTuple(key)[0], sold: value }))];
    },
  };
}

/** Adds each order to the sales of its day exactly once, because the job completes with the increment. */
export function bookSales(kv: Kvorum, signal: AbortSignal): Promise<void> {
  return kv.queue("sales", json(Order)).work(
    async (job) => {
      const { product, placedAt, quantity } = job.value;
      await job.complete((tx) => tx.increment(tuple("sales", product, placedAt.slice(0, 10)), quantity));
    },
    { concurrency: 4, signal },
  );
}

export async function openShop(kv: Kvorum): Promise<Server> {
  await kv.at("stock/", counter).put("lamp", 5, { ifAbsent: true });
  const routes = routesOf(kv);
  const handle = async (request: IncomingMessage): Promise<Reply> => {
    const [, resource, id = ""] = /^\/(\w+)\/([^/?]+)$/.exec(request.url ?? "") ?? [];
    const route = routes[`${request.method} ${resource}`];
    return (await route?.(decodeURIComponent(id), request)) ?? [404, { error: "no such route" }];
  };
  return createServer((request, response) => {
    void handle(request)
      .catch(replyTo)
      .then(([status, body]) => {
        response.writeHead(status, { "content-type": "application/json" }).end(`${JSON.stringify(body)}\n`);
      });
  });
}

async function bodyOf<T>(request: IncomingMessage, schema: z.ZodType<T>): Promise<T> {
  if (!(Number(request.headers["content-length"]) <= 1_000))
    throw new SyntaxError("the body needs a Content-Length of at most 1,000");
  return schema.parse(await readJson(request));
}

function replyTo(error: unknown): Reply {
  if (KvorumError.is(error, "duplicate")) return [409, { error: `this ${error.index} is taken` }];
  if (error instanceof z.ZodError) return [400, { error: z.prettifyError(error) }];
  if (error instanceof SyntaxError || error instanceof URIError) return [400, { error: error.message }];
  console.error(error);
  return [KvorumError.is(error) && error.retryable ? 503 : 500, { error: "the request failed" }];
}

if (process.argv[1] === import.meta.filename) {
  const kv = new Kvorum();
  const stop = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => stop.abort());
  const port = Number(process.env["PORT"] || 3000);
  const server = await openShop(kv);
  server.listen({ host: "127.0.0.1", port, signal: stop.signal }, () =>
    console.log(`the shop is at http://127.0.0.1:${port}`),
  );
  await bookSales(kv, stop.signal);
}
