import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { readFileSync } from "node:fs";
import tls from "node:tls";
import { expect, it, onTestFinished, vi } from "vitest";
import { Kvorum } from "#client";
import { httpFixtures } from "#router/http/fixture";
import type { WatchEvent } from "#router/routing";

const createFixture = httpFixtures(onTestFinished);
const pem = (name: string): string =>
  readFileSync(new URL(`../../transport/testing/${name}.pem`, import.meta.url), "utf8");

/** A megabyte for each watch, in characters of two bytes, so that both sides must count bytes. */
const changesPerWatch = 20;
const value = Buffer.from("é".repeat(25_000));

function changeAt(revision: number): WatchEvent {
  const key = Buffer.from("a");
  return { kind: "change", key, change: { kind: "put", key, revision, value, contentType: "text/plain" } };
}

it.each(["http", "https"])(
  "R41: the client's watches share a connection over %s, each at the pace of its consumer",
  async (protocol) => {
    const fixture = createFixture(
      protocol === "http" ? {} : { tls: { key: pem("key"), cert: pem("certificate") } },
    );
    const watches: { sent: number; isClosed: boolean }[] = [];
    fixture.onWatch = (listener) => {
      const watch = { sent: 0, isClosed: false };
      watches.push(watch);
      const resume = (): void => {
        while (watch.sent < changesPerWatch) {
          watch.sent += 1;
          if (!listener.event(changeAt(watch.sent), "t")) return;
        }
      };
      const close = (): void => {
        watch.isClosed = true;
      };
      listener.started({ shards: [], resume, close });
      resume();
    };
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const { connect } = tls;
    const trusting = (options: unknown) => connect({ ...(options as object), ca: pem("authority") });
    const spy = vi.spyOn(tls, "connect").mockImplementation(trusting);
    const accepted = vi.fn();
    subscribe("net.server.socket", accepted);
    onTestFinished(() => {
      spy.mockRestore();
      unsubscribe("net.server.socket", accepted);
    });

    const kv = new Kvorum(`${protocol}://127.0.0.1:${port}`);
    const slow = kv.watch({ prefix: "a" })[Symbol.asyncIterator]();
    await slow.next();
    const revisions: number[] = [];
    for await (const change of kv.watch({ prefix: "a" })) {
      if (change.type === "put") revisions.push(change.entry.revision);
      if (revisions.length === changesPerWatch) break;
    }
    expect(revisions).toEqual(Array.from({ length: changesPerWatch }, (_, n) => n + 1));
    await expect.poll(() => watches.map(({ isClosed }) => isClosed)).toEqual([false, true]);
    expect(watches[0]?.sent).toBeLessThan(changesPerWatch / 2);
    expect(accepted).toHaveBeenCalledOnce();
    await slow.return?.();
  },
);
