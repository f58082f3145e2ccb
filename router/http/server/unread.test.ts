import { once } from "node:events";
import { type AddressInfo, connect, createServer, Socket } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import { VirtualClock } from "#runtime";
import { UnreadResponses, unreadBytesMax, unreadBytesSoftMax } from "./unread.ts";

const mebibyte = 2 ** 20;

/** Connections that hold these shares of the soft limit. */
function holding(...shares: readonly number[]) {
  const clock = new VirtualClock();
  const unread = new UnreadResponses(clock);
  const sockets = shares.map((share) => {
    const socket = new Socket();
    unread.add(socket, share * unreadBytesSoftMax);
    return socket;
  });
  return { clock, unread, sockets, closed: () => sockets.map(({ destroyed }) => destroyed) };
}

describe("at the soft limit (R41)", () => {
  it("a large response is not admitted, a small one is, and no connection is closed", () => {
    const { unread, closed } = holding(0.5, 0.5);
    expect([unread.admits(mebibyte), unread.admits(1_000)]).toEqual([false, true]);
    expect(closed()).toEqual([false, false]);
  });

  it("the largest stalled connection is closed, but not one that makes progress", () => {
    const { clock, unread, sockets, closed } = holding(0.5, 0.125, 0.375);
    clock.advance(1_000);
    unread.remove(sockets[0]!, 1);
    expect(unread.admits(mebibyte)).toBe(true);
    expect(closed()).toEqual([false, false, true]);
  });

  it("deferred reads are retried as memory allows, newest and oldest first, or rejected at their deadline", () => {
    const { clock, unread, sockets } = holding(1);
    const events: string[] = [];
    for (const name of "abcd") {
      const retry = (): void => void events.push(`retry ${name}`);
      const reject = (): void => void events.push(`reject ${name}`);
      unread.defer({
        bytes: mebibyte,
        deadlineMs: clock.nowMs() + 300,
        isBlocking: () => false,
        retry,
        reject,
      });
    }
    clock.advance(100);
    expect(events).toEqual([]);
    unread.remove(sockets[0]!, 2 * mebibyte);
    clock.advance(200);
    expect(events).toEqual(["retry d", "retry a", "reject b", "reject c"]);
  });
});

it("a client that is slowly reading one large response is not stalled (R41)", async () => {
  const { clock, unread } = holding();
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1").pause();
  const [socket] = (await once(server, "connection")) as [Socket];
  onTestFinished(() => void [client.destroy(), socket.destroy(), server.close()]);
  socket.write(Buffer.alloc(unreadBytesSoftMax));
  unread.add(socket, unreadBytesSoftMax);
  // More than the kernel can buffer.
  for await (const _ of client.iterator({ destroyOnReturn: false }))
    if (client.bytesRead > 12 * mebibyte) break;
  clock.advance(1_000);
  expect([unread.admits(mebibyte), socket.destroyed]).toEqual([false, false]);
  clock.advance(1_000);
  expect([unread.admits(mebibyte), socket.destroyed]).toEqual([true, true]);
});

it("a response above the soft limit is admitted while little else waits", () => {
  expect(holding(0.25).unread.admits(2 * unreadBytesSoftMax)).toBe(true);
});

it("at the hard limit the largest connection is closed at once (R41)", () => {
  const { unread, sockets, closed } = holding(0.5, 0.5);
  unread.add(sockets[1]!, unreadBytesMax - unreadBytesSoftMax + 1);
  expect(closed()).toEqual([false, true]);
});
