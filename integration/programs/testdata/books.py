"""The work of the SQL databases. A transaction adds a record, and adds its number to an account in place."""
from driver import body

ACCOUNTS = 50

SCHEMA = f"""
create table records(n integer primary key, account integer, body text);
create index by_account on records(account);
create table accounts(id integer primary key, total integer, filler text);
insert into accounts values {", ".join(f"({i}, 0, '{'x' * 1000}')" for i in range(ACCOUNTS))};"""


def transaction(n):
    return f"""begin; insert into records values ({n}, {n % ACCOUNTS}, '{body(n)}');
        update accounts set total = total + {n} where id = {n % ACCOUNTS}; commit;"""


def audit(ask):
    """Yields the numbers of the records, and checks that each transaction is there entirely or not at all."""
    totals = [0] * ACCOUNTS
    for n, text in ask("select n, body from records;"):
        n = int(n)
        assert text == body(n), f"record {n} has changed"
        totals[n % ACCOUNTS] += n
        yield n
    found = [int(total) for total, in ask("select total from accounts order by id;")]
    assert found == totals, f"the accounts have {found}, and the records add up to {totals}"
