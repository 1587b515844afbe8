"""PostgreSQL. A vacuum writes pages that only the next checkpoint syncs, in another process."""
import glob
import os
import signal

import books
from driver import directory, main, one_in, records, say
from server import run, serve

os.environ["PATH"] = ":".join(sorted(glob.glob("/usr/lib/postgresql/*/bin"), reverse=True) + [os.environ["PATH"]])
os.environ.update(PGDATA=directory, PGHOST=os.getcwd(), PGDATABASE="postgres")


def database():
    return serve(["postgres", "-k", os.getcwd(), "-h", ""], ["pg_isready"],
                 ["psql", "-qAt", "-F", "\t", "-v", "ON_ERROR_STOP=1"], signal.SIGINT)


def create():
    run("initdb", "--auth=peer", "--no-instructions")
    with database() as ask:
        ask(books.SCHEMA)
        for name in "template0", "template1":  # each recovery would sync their 600 files
            ask(f"alter database {name} is_template false; drop database {name};")


def work():
    with database() as ask:
        for n in records():
            ask(books.transaction(n))
            say("durable", n)
            if one_in(10):
                ask("vacuum freeze records, accounts;")
            if one_in(10):
                ask("checkpoint;")


def check():
    with database() as ask:
        run("pg_amcheck", "--install-missing", "--heapallindexed", "--parent-check")
        yield from books.audit(ask)


main(create, work, check)
