import { describe, expect, it } from "vitest";
import {
  appendRelayHead,
  appendWriteResponse,
  ByteWriter,
  kvMethods,
  type NodeId,
  readRelayHead,
  relayed,
  relayMethod,
  type Step,
} from "#proto";
import type { Asker } from "#transport";
import { executeSteps, type StepOutcome } from "../steps.ts";
import { answerWrite, Bench, type SentCall } from "../testing/fixture.ts";

const step: Step = { kind: "put", key: Buffer.from("k"), value: Buffer.from("v"), contentType: "text/plain" };

function write(bench: Bench, timeoutMs = 10_000): StepOutcome[] {
  const outcomes: StepOutcome[] = [];
  executeSteps(bench.router, { keyspace: "default", steps: [step], timeoutMs }, (o) => outcomes.push(o));
  return outcomes;
}

const relayedTo = (call: SentCall): NodeId => readRelayHead(call.body, 0, call.body.length).to;

function put(revision: number): Uint8Array {
  const answer = new ByteWriter();
  answer.u8(relayed.answered);
  appendWriteResponse(answer, { clockMicros: 0, result: { kind: "put", revision } });
  return new Uint8Array(answer.take());
}

/** Node 2 leads and is heard by 1 and 3, but not here. `reached`: whether they reach it, too. */
function cutOff(bench: Bench, reached: () => boolean): void {
  bench.rpc.onCall = (call) => {
    if (call.node === 2) return;
    bench.clock.soon(() => {
      if (call.method === kvMethods.write) answerWrite(call, { kind: "not_leader", leader: 2 });
      else call.reply(reached() ? put(7) : Uint8Array.of(relayed.refused));
    });
  };
}

describe("a leader that this router does not reach, and another node does", () => {
  it("gets writes through that node, at once from the second on, until it is heard again", () => {
    const bench = new Bench();
    cutOff(bench, () => true);
    const first = write(bench);
    bench.clock.advance(3_000);
    expect(first).toMatchObject([{ kind: "put", revision: 7, servedBy: 2 }]);
    expect(bench.rpc.of(relayMethod).map(relayedTo)).toEqual([2]);

    const direct = bench.writes.length;
    const second = write(bench);
    bench.clock.advance(1);
    expect(second).toMatchObject([{ kind: "put", attempts: 1 }]);
    expect(bench.writes).toHaveLength(direct);

    bench.rpc.heardMs.set(2, bench.clock.nowMs());
    write(bench);
    expect(bench.writes.at(-1)?.node).toBe(2);
  });

  it("is not asked that way within an election: until then its followers may name a dead one (R42)", () => {
    const bench = new Bench();
    cutOff(bench, () => true);
    write(bench);
    bench.clock.advance(1_400);
    expect(bench.rpc.of(relayMethod)).toEqual([]);
  });

  it("leaves the outcome open where the others do not reach it either (R24)", () => {
    const bench = new Bench();
    cutOff(bench, () => false);
    const outcomes = write(bench, 5_000);
    bench.clock.advance(5_100);
    expect(outcomes).toMatchObject([{ kind: "failed", code: "timeout", outcome: "unknown" }]);
    expect(bench.rpc.of(relayMethod).length).toBeLessThan(30);
  });
});

describe("a node that is asked to pass something on", () => {
  function ask(bench: Bench, method: number): number[][] {
    const request = new ByteWriter();
    appendRelayHead(request, { to: 2, method, timeoutMs: 1_000 });
    request.bytes(Buffer.from("body"));
    const answers: number[][] = [];
    const asker: Asker = {
      address: "1",
      boot: "b",
      answer: (_number, value, append) => {
        const writer = new ByteWriter();
        append(writer, value);
        answers.push([...writer.take()]);
      },
    };
    const body = new Uint8Array(request.take());
    bench.router.relay(asker, 1, body, 0, body.length);
    return answers;
  }

  it("hands the body over and the answer back, and weighs it with its own requests", () => {
    const bench = new Bench();
    const answers = ask(bench, kvMethods.write);
    const [call] = bench.writes;
    expect([call?.node, Buffer.from(call?.body ?? []).toString(), bench.router.inFlight]).toEqual([
      2,
      "body",
      1,
    ]);
    call?.reply(Uint8Array.of(1, 2));
    expect([answers, bench.router.inFlight]).toEqual([[[relayed.answered, 1, 2]], 0]);
  });

  it.each([
    { name: "never left", sent: false, want: relayed.refused },
    { name: "may have arrived", sent: true, want: relayed.lost },
  ])("tells whether what failed $name (R24)", ({ sent, want }) => {
    const bench = new Bench();
    const answers = ask(bench, kvMethods.write);
    bench.writes[0]?.fail("unreachable", sent);
    expect(answers).toEqual([[want]]);
  });

  it("passes on nothing but writes and questions to placement, and nothing that it cannot read (R40)", () => {
    const bench = new Bench();
    expect(ask(bench, relayMethod)).toEqual([[relayed.refused]]);
    expect(ask(bench, kvMethods.read)).toEqual([[relayed.refused]]);
    expect(bench.rpc.sent).toEqual([]);
  });
});
