"""A small client of Kvorum's HTTP API, and a program that uses it. It needs only Python 3.8 or newer.

    KVORUM_URL=http://127.0.0.1:7401,http://127.0.0.1:7402,http://127.0.0.1:7403 python3 kvorum_http.py
"""

import contextlib
import http.client
import json
import os
import random
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor

CALL_SECONDS = 30  # The limit of a call, with all its attempts.
ATTEMPT_SECONDS = 6  # A server responds within 5 s by default, if only with an error.
SILENCE_SECONDS = 12  # An idle watch has a progress event every 4 s.
CLOCK_SKEW_SECONDS = 1  # A TTL can end this much sooner after a change of leader.
NETWORK_ERRORS = (OSError, http.client.HTTPException)


class KvorumError(Exception):
    """An error response. `problem` has its fields, such as `outcome`."""

    def __init__(self, problem):
        super().__init__(f"{problem['code']}: {problem['detail']}")
        self.code = problem["code"]
        self.problem = problem


class Kvorum:
    """Writes JSON values under text keys, and reads any value. Threads can share one instance."""

    def __init__(self, urls, token=None):
        self.urls = urls
        self.current = 0
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}

    def call(self, method, path, body=None, headers=None, seconds=CALL_SECONDS):
        """Returns the decoded body and the headers of the response."""
        headers = {name.title(): value for name, value in (headers or {}).items()}
        headers.setdefault("Content-Type", "application/json")
        if method != "GET":
            headers.setdefault("Idempotency-Key", str(uuid.uuid4()))  # The same for every attempt.
        deadline = time.monotonic() + seconds
        while True:
            node = self.current
            timeout = max(0.1, min(ATTEMPT_SECONDS, seconds / 3, deadline - time.monotonic()))
            try:
                with self.open(node, method, path, body, headers, timeout) as response:
                    return decode(response.read(), response.headers), response.headers
            except (KvorumError, *NETWORK_ERRORS) as error:
                self.fail_over(node, error, deadline)

    def fail_over(self, node, error, deadline):
        """Pauses and selects the next node, or raises the error if it is final."""
        problem = error.problem if isinstance(error, KvorumError) else {"retryable": True}
        pause = problem.get("retry_after_ms", 100) / 1000 * random.uniform(1, 2)
        if not problem["retryable"] or time.monotonic() + pause >= deadline:
            raise error
        self.current = (node + 1) % len(self.urls)
        time.sleep(pause)

    def open(self, node, method, path, body, headers, timeout):
        """Makes one attempt."""
        data = None if body is None else body.encode()
        url = self.urls[node] + path
        request = urllib.request.Request(url, data, {**self.headers, **headers}, method=method)
        try:
            return urllib.request.urlopen(request, timeout=timeout)
        except urllib.error.HTTPError as error:
            with error:
                if error.headers.get_content_type() == "application/problem+json":
                    raise KvorumError(json.load(error)) from None
                # The response is that of a proxy.
                problem = {"code": error.code, "detail": error.reason, "retryable": error.code >= 500}
                raise KvorumError(problem) from None

    def get(self, key):
        """Returns the value and its revision, or None and 0 if the key is absent."""
        try:
            value, headers = self.call("GET", path_of(key))
            return value, int(headers["ETag"].strip('"'))
        except KvorumError as error:
            if error.code != "not_found":
                raise
            return None, 0

    def increment(self, key):
        return self.call("POST", path_of(key, increment=1))[0]["value"]

    def swap(self, key, value, revision, **query):
        """Puts the value if the key is at this revision. Returns the new revision, or None."""
        condition = {"If-Match": f'"{revision}"'} if revision else {"If-None-Match": "*"}
        try:
            return self.call("PUT", path_of(key, **query), json.dumps(value), condition)[0]["revision"]
        except KvorumError as error:
            if error.code != "precondition_failed":
                raise
            return None

    def update(self, key, change):
        """Replaces the value with change(value), without losing a concurrent write."""
        while True:
            value, revision = self.get(key)
            if self.swap(key, change(value), revision, keep_ttl="true"):
                return

    def commit(self, revisions, values):
        """Puts all values if all keys of `revisions` are unchanged. Returns whether they were."""
        transaction = {
            "if": [{"key": key, "revision": revision} for key, revision in revisions.items()],
            "then": [
                {"put": {"key": key, "value": json.dumps(value), "content_type": "application/json"}}
                for key, value in values.items()
            ],
        }
        return self.call("POST", "/v1/txn", json.dumps(transaction))[0]["succeeded"]

    def watch(self, prefix):
        """Yields the current keys, and then each change once."""
        query = {"prefix": prefix, "initial": "true"}
        headers = {"Accept": "application/x-ndjson"}
        while True:
            node = self.current
            path = "/v1/watch?" + encode(query)
            try:
                with self.open(node, "GET", path, None, headers, SILENCE_SECONDS) as stream:
                    while (line := stream.readline()).endswith(b"\n"):
                        event = json.loads(line)
                        if event["type"] == "problem":
                            raise KvorumError(event)
                        query = {"prefix": prefix, "from": event["token"]}
                        if event["type"] != "progress":
                            yield event
                raise ConnectionError("the stream has ended")
            except (KvorumError, *NETWORK_ERRORS) as error:
                self.fail_over(node, error, deadline=float("inf"))

    @contextlib.contextmanager
    def lock(self, key, ttl=15):
        """Waits for the lock. Yields its fence, and an event that is set if the lock may be lost."""
        while True:
            started = time.monotonic()
            if fence := self.swap(key, "held", 0, ttl=f"{ttl}s"):
                break
            time.sleep(random.uniform(0.1, 0.5))
        ours = {"If-Match": f'"{fence}"'}
        lost, released = threading.Event(), threading.Event()

        def renew(renewed):
            try:
                while not released.wait(renewed + ttl / 3 - time.monotonic()):
                    left = renewed + ttl - CLOCK_SKEW_SECONDS - time.monotonic()
                    renewed = time.monotonic()
                    self.call("POST", path_of(key, touch="true", ttl=f"{ttl}s"), None, ours, left)
            except (KvorumError, *NETWORK_ERRORS):
                lost.set()

        threading.Thread(target=renew, args=(started,), daemon=True).start()
        try:
            yield fence, lost
        finally:
            released.set()
            with contextlib.suppress(KvorumError, *NETWORK_ERRORS):  # The TTL ends the lock too.
                self.call("DELETE", path_of(key), None, ours, ttl)


def decode(body, headers):
    """Returns JSON as its value, UTF-8 text as a string, and anything else as bytes."""
    content_type = headers.get("Content-Type", "").partition(";")[0].strip().lower()
    if content_type.endswith(("/json", "+json")):
        return json.loads(body)
    if content_type.startswith("text/"):
        with contextlib.suppress(UnicodeDecodeError):
            return body.decode()
    return body


def path_of(key, **query):
    return "/v1/kv?" + encode({"key": key, **query})


def encode(query):
    return urllib.parse.urlencode(query, quote_via=urllib.parse.quote)


def transfer(kv, source, target, amount):
    while True:
        (debited, source_revision), (credited, target_revision) = kv.get(source), kv.get(target)
        balances = {source: (debited or 0) - amount, target: (credited or 0) + amount}
        if kv.commit({source: source_revision, target: target_revision}, balances):
            return


def add_report(kv, lock, key):
    while True:
        with kv.lock(lock) as (fence, _):
            reports, _ = kv.get(key)
            if kv.commit({lock: fence}, {key: (reports or 0) + 1}):
                return


def main(rounds=20):
    """Changes keys from three threads. Each round counts once, even if a node is killed meanwhile."""
    urls = os.environ.get("KVORUM_URL", "http://127.0.0.1:7401").split(",")
    kv = Kvorum(urls, os.environ.get("KVORUM_TOKEN"))
    demo = f"demo/{uuid.uuid4().hex[:8]}/"

    def run_round(_):
        kv.increment(demo + "visits")
        kv.update(demo + "stock", lambda stock: (stock or 0) + 1)
        transfer(kv, demo + "ada", demo + "bob", 5)
        add_report(kv, demo + "lock", demo + "reports")

    def print_visits(events):
        for event in events:
            print("visit", event["value"], flush=True)
            if int(event["value"]) >= rounds:
                return

    run_round(0)
    visits = kv.watch(demo + "visits")
    print("visit", next(visits)["value"], flush=True)
    watcher = threading.Thread(target=print_visits, args=(visits,), daemon=True)
    watcher.start()
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(run_round, range(1, rounds)))
    watcher.join()
    print({name: int(kv.get(demo + name)[0]) for name in ("visits", "stock", "ada", "bob", "reports")})


if __name__ == "__main__":
    main()
