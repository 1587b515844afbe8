"""LMDB. It reads through a map, and its processes coordinate through a mapped lock file."""
import signal
import tempfile
import time

import lmdb

from driver import body, directory, main, records, say


def environment():
    return lmdb.open(directory, map_size=1 << 30, create=False)


def create():
    with environment() as env, env.begin(write=True) as txn:
        txn.put(b"total", b"0")


def work():
    with environment() as env:
        for n in records():
            # If the lock file fails under the holder of its mutex, only the end of all processes frees the mutex. So
            # those who wait give up together, at each half minute of the clock.
            signal.setitimer(signal.ITIMER_REAL, 35 - (time.time() + 5) % 30)
            with env.begin(write=True) as txn:
                signal.alarm(0)
                txn.put(b"%d" % n, body(n).encode())
                txn.put(b"total", b"%d" % (int(txn.get(b"total")) + n))
            say("durable", n)


def check():
    with environment() as env, tempfile.TemporaryDirectory() as copy:
        env.copy(copy, compact=True)  # fails unless the used and the free pages add up
        with env.begin() as txn:
            found = dict(txn.cursor())
    total = int(found.pop(b"total"))
    assert total == sum(map(int, found)), "the total does not match the records"
    for n, text in found.items():
        assert text.decode() == body(int(n)), f"record {n} has changed"
        yield int(n)


main(create, work, check)
