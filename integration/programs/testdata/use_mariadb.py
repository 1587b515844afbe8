"""MariaDB with InnoDB. It keeps its files open, and writes them in place."""
import os
import signal

import books
from driver import directory, first, main, one_in, records, say, writers
from server import run, serve

SOCKET = os.path.abspath(f"socket-{first % writers}")
OPTIONS = ["--no-defaults", "--socket=" + SOCKET]  # ignores this machine's own server
CLIENT = ["mariadb", *OPTIONS, "--user=root", "--batch", "--unbuffered", "--skip-column-names", "--skip-reconnect"]


def database():
    return serve(["mariadbd", *OPTIONS, "--datadir=" + directory, "--skip-networking"], [*CLIENT, "-e", "select 1"],
                 [*CLIENT, "test"], signal.SIGTERM)


def create():
    run("mariadb-install-db", "--no-defaults", "--datadir=" + directory, "--auth-root-authentication-method=normal",
        "--skip-name-resolve")
    with database() as ask:
        ask(books.SCHEMA)


def work():
    with database() as ask:
        for n in records():
            ask(books.transaction(n))
            say("durable", n)
            if one_in(10):  # under so little load, InnoDB would write nothing but its log
                ask("flush tables records, accounts for export; unlock tables;")


def check():
    with database() as ask:
        verdicts = ask("check table records, accounts extended;")
        assert [row[-1] for row in verdicts] == ["OK", "OK"], verdicts
        yield from books.audit(ask)


main(create, work, check)
