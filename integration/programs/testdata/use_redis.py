"""Redis with an append-only file. The argument is appendfsync. A record is an element of a list, so a double shows.

With everysec Redis promises no record, but it repeats a write that has failed. It then gets no rewrites: Redis 7.0
opens the next file without O_APPEND, and so leaves a hole when it repeats a short write, also on a full ext4.
"""
import contextlib
import os
import signal
import subprocess

from driver import arguments, body, directory, main, one_in, records, say
from server import running

appendfsync, = arguments
SOCKET = os.path.abspath("socket")
CLIENT = ["redis-cli", "-e", "-s", SOCKET]


def database():
    return running(["redis-server", "--port", "0", "--unixsocket", SOCKET, "--dir", directory, "--appendonly", "yes",
                    "--appendfsync", appendfsync], [*CLIENT, "dbsize"], signal.SIGTERM)


def ask(*command, text=""):
    return subprocess.check_output([*CLIENT, *command], input=text, text=True)


def create():
    with database():
        pass


def work():
    with database():
        for n in records():
            assert int(ask("-x", "rpush", "records", text=f"{n}:{body(n)}")) > 0
            say("durable" if appendfsync == "always" else "done", n)
            if appendfsync == "always" and one_in(10):
                with contextlib.suppress(subprocess.CalledProcessError):  # the last one may still run
                    ask("bgrewriteaof")


def check():
    with database():
        for element in ask("lrange", "records", "0", "-1").split():
            n, text = element.split(":")
            assert text == body(int(n)), f"record {n} has changed"
            yield n


main(create, work, check)
