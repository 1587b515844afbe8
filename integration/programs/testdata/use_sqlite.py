"""SQLite. The arguments are journal_mode, synchronous, and "turns" if it often closes the database."""
import sqlite3

import books
from driver import arguments, directory, main, one_in, records, say

journal, synchronous, *turns = arguments


def connect(mode="rw"):
    db = sqlite3.connect(f"file:{directory}/db?mode={mode}", uri=True, isolation_level=None)
    db.execute(f"pragma synchronous={synchronous}")
    return db


def create():
    db = connect("rwc")
    assert db.execute(f"pragma journal_mode={journal}").fetchone() == (journal,)
    db.executescript(books.SCHEMA)
    db.close()


def checkpoint(db):
    busy, _, _ = db.execute("pragma wal_checkpoint(restart)").fetchone()
    return not busy


def work():
    db, unsynced = None, []
    for n in records():
        db = db or connect()
        db.executescript(books.transaction(n))
        if journal == "delete":  # the commit is the removal of the journal, which only the next commit syncs
            say("stored", n)
            say("durable", *unsynced)
            unsynced = [n]
        elif synchronous == "full":
            say("durable", n)
            if one_in(10):
                checkpoint(db)
        else:  # only a checkpoint syncs
            unsynced.append(n)
            if len(unsynced) > 1 and checkpoint(db):
                say("durable", *unsynced)
                unsynced = []
        if turns and not one_in(3):
            db.close()
            db = None
    if db:
        db.close()


def check():
    db = connect()
    verdict = db.execute("pragma integrity_check").fetchall()
    assert verdict == [("ok",)], verdict
    return books.audit(db.execute)


main(create, work, check)
