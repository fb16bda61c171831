"""Writes through the Sentinels at the addresses given until the key `end` is there."""
import sys

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

addresses = [(host, int(port)) for host, port in (it.split(":") for it in sys.argv[1:])]
sentinel = redis.Sentinel(addresses, sentinel_kwargs={"retry": Retry(NoBackoff(), 0)})
# Its own retries go to the same address: only the next command asks the Sentinels.
master = sentinel.master_for("mymaster", retry=Retry(NoBackoff(), 0))


def with_one_retry(*command):
    try:
        return master.execute_command(*command)
    except redis.ConnectionError:
        return master.execute_command(*command)


count = 0
while not with_one_retry("EXISTS", "end"):
    count += 1
    with_one_retry("SET", "count", count)
assert sentinel.discover_master("mymaster") != addresses[0]
assert int(sentinel.slave_for("mymaster").get("count")) == count
