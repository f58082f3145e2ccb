# Usage: libraries.py LIBRARY PID PORT...; see redis-locks.ts. The tag keeps all keys in one shard.
import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

import django_redis
import redis
from django.conf import settings
from django.core.cache import caches

name, pid, *ports = sys.argv[1:]
key = "{" + name + "}count"
backend = "django_redis.cache.RedisCache"
settings.configure(CACHES={port: {"BACKEND": backend, "LOCATION": f"redis://127.0.0.1:{port}"} for port in ports})
connections = {port: redis.Redis(host="127.0.0.1", port=int(port)) for port in ports}


def count_under_lock(port):
    connection = connections[port]
    with connection.lock(key + ":lock", timeout=30) as lock:
        count = int(connection.get(key) or 0) + 1
        connection.set(key, count)
        lock.extend(5)
        lock.reacquire()
        return count


def count_once(call):
    port = ports[call % len(ports)]
    count = count_under_lock(port) if name == "redis-py" else caches[port].incr(key)
    if count == 50:
        os.kill(int(pid), signal.SIGKILL)
    return count


caches[ports[0]].set(key, 0)
with ThreadPoolExecutor(20) as pool:
    counts = sorted(pool.map(count_once, range(200)))
assert counts == list(range(1, 201)), counts
print(name, (redis if name == "redis-py" else django_redis).__version__)
