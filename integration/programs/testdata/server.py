"""Runs a database server, and talks to it through its own client."""
import contextlib
import subprocess
import sys
import time
from subprocess import PIPE

from driver import verb


def run(*command):
    subprocess.run(command, stdin=subprocess.DEVNULL, stdout=sys.stderr, check=True)


@contextlib.contextmanager
def serve(command, ready, client_command, stop_signal):
    """Yields a function that returns the rows of SQL statements. The client must end at the first error."""
    def ask(sql):
        print(sql, "select 'end';", file=client.stdin, flush=True)
        rows = []
        for line in client.stdout:
            if line == "end\n":
                return rows
            rows.append(line.rstrip("\n").split("\t"))
        sys.exit("the client has ended")

    with running(command, ready, stop_signal):
        client = subprocess.Popen(client_command, stdin=PIPE, stdout=PIPE, text=True)
        yield ask
        client.communicate()


@contextlib.contextmanager
def running(command, ready, stop_signal):
    """Yields when the command ready succeeds."""
    server = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=sys.stderr)
    patience = 3  # after an error, the server gets the chance to write its state, but may be unable to end
    try:
        while subprocess.run(ready, capture_output=True).returncode != 0:
            if server.poll() is not None:
                sys.exit("the server does not start")
            time.sleep(0.4)
        yield
        patience = 30 if verb == "work" else None  # InnoDB repeats a failed write for ever
    finally:
        server.send_signal(stop_signal)
        server.wait(patience)
