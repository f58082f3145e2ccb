import {
  Cursors,
  Databases,
  evaluateBatch,
  LargeCommands,
  Lua,
  RedisConnectionState,
  ReplyWriter,
  type ScriptRunner,
  Scripts,
} from "#router/compat";
import { Authenticator, UnreadResponses } from "#router/http";
import type { Router } from "#router/routing";
import type { Clock, Random } from "#runtime";
import type { Endpoint, Front } from "../cluster/endpoint.ts";
import { SimNode } from "../cluster/sim-node.ts";
import { luaCode } from "./lua-code.ts";
import type { FocusedRun } from "./run.ts";

/** The timeout of the Redis API's requests to shards. */
const timeoutMs = 5000;

/** Its state is restored after each script, so all runs can share it. */
const lua = new Lua(luaCode);
/** The connections of a process share its scripts. */
const scriptsByRouter = new WeakMap<Router, Scripts>();

/** One connection to the Redis command layer of a random process, without a socket. */
export class RedisClient {
  readonly #run: FocusedRun;
  readonly #random: Random;
  readonly #endpoint: Endpoint;
  #connection: { readonly router: Router; readonly state: RedisConnectionState } | undefined;
  #isBroken = false;

  constructor(run: FocusedRun, random: Random) {
    this.#run = run;
    this.#random = random;
    this.#endpoint = run.pick(random, run.cluster.endpoints);
  }

  /** @returns the reply in RESP2 with spaces for line ends, or undefined once the connection is broken */
  async call(...words: readonly string[]): Promise<string | undefined> {
    return (await this.pipeline([words], timeoutMs))?.[0];
  }

  /**
   * Sends commands together.
   * @param boundMs - the time by which all must have their replies
   */
  async pipeline(commands: readonly (readonly string[])[], boundMs: number): Promise<string[] | undefined> {
    if (this.#isBroken) return undefined;
    const what = commands.map((words) => words.join(" ")).join("; ");
    const all = await this.#run.send<string[] | undefined>(this.#endpoint, what, boundMs, (front, done) => {
      const { router } = front;
      this.#connection ??= { router, state: this.#connect(front) };
      // A connection ends with its process.
      if (this.#connection.router !== router) return done(undefined);
      const { state } = this.#connection;
      const replies: string[] = [];
      let open = commands.length;
      // The commands arrive in one or two reads of the socket.
      const secondRead = commands.length === 1 ? 0 : this.#random.below(commands.length);
      for (const [at, words] of commands.entries()) {
        if (at > 0 && at === secondRead) state.dispatch(true);
        const command = { args: words.map((word) => Buffer.from(word)), bytes: 0, isTooLarge: false };
        state.serve(command, {
          respond: (given) => {
            const writer = new ReplyWriter();
            writer.write(given, 2);
            replies[at] = writer.take().join("").replaceAll("\r\n", " ").trim();
            open -= 1;
            if (open === 0) done(replies);
          },
          reserve: () => {},
          isBlocking: () => false,
        });
      }
      state.dispatch(true);
    });
    this.#isBroken = all === undefined;
    return all;
  }

  #connect({ router, services }: Front): RedisConnectionState {
    const clock = (this.#endpoint instanceof SimNode && this.#endpoint.clock) || this.#run.world.clock;
    const socket = { destroyed: false };
    const databases = new Databases(router, services);
    const shared = {
      clock,
      random: this.#random,
      limits: () => ({ maxValueBytes: 2 ** 20, maxInflightBytes: 2 ** 28 }),
      databases,
      cachePeers: services.cachePeers,
    };
    const scripts =
      scriptsByRouter.get(router) ??
      new Scripts({ ...shared, reservations: services.reservations, runner: runnerOn(clock) });
    scriptsByRouter.set(router, scripts);
    const unread = new UnreadResponses(clock);
    return new RedisConnectionState(1, socket, {
      ...shared,
      router,
      services,
      scripts,
      version: "test",
      tokens: new Authenticator({}),
      cursors: new Cursors(this.#random, services.cachePeers),
      unread,
      largeCommands: new LargeCommands(router, clock, unread),
    });
  }
}

/** Takes the place of the thread, and has no time limit. */
function runnerOn(clock: Clock): ScriptRunner {
  const unlimited = (run: () => void): boolean => {
    run();
    return true;
  };
  return {
    evaluate: (_owner, batchOf, done) => {
      const evaluation = evaluateBatch(lua, batchOf(), unlimited);
      clock.after(0.2, () => done(evaluation));
    },
    close: async () => {},
  };
}
