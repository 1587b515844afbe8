"""LevelDB. It locks the file LOCK and never touches it again. It creates and removes all other files by their paths."""
from contextlib import closing

import plyvel

from driver import body, directory, main, one_in, records, say


def create():
    with closing(plyvel.DB(directory, create_if_missing=True)) as db:
        db.put(b"total", b"0", sync=True)


def work():
    with closing(plyvel.DB(directory)) as db:
        for n in records():
            with db.write_batch(transaction=True, sync=True) as batch:
                batch.put(b"%d" % n, body(n).encode())
                batch.put(b"total", b"%d" % (int(db.get(b"total")) + n))
            say("durable", n)
            if one_in(5):  # under so little load, it would write nothing but its log
                db.compact_range()


def check():
    with closing(plyvel.DB(directory)) as db:
        found = dict(db.iterator(verify_checksums=True))
    total = int(found.pop(b"total"))
    assert total == sum(map(int, found)), "the total does not match the records"
    for n, text in found.items():
        assert text.decode() == body(int(n)), f"record {n} has changed"
        yield int(n)


main(create, work, check)
