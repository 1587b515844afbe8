// Package programs lets real programs judge the drive. PostgreSQL, MariaDB, SQLite, LMDB, LevelDB, Redis, git, qemu-io,
// mv and rsync work in the guide's homes of two machines, while random faults hit them. A home has a server, and either
// a desktop or a laptop on 10 Mbit/s. Every third home has commit=writeback. make programs runs it.
//
// Only a power cut or a shutdown stops the programs of a machine. Otherwise a program is started again only after it
// has ended or reported an error, because the dangerous program is the one that goes on after its bytes were lost.
// During some outages, each program that relies on locks is also started on the server, as a rival of the first.
//
// Each program stores numbered records, and never removes one, so later work cannot hide a loss. The test demands:
//
//	after each fault, every program confirms a new record
//	at the end, the program's own check passes on the other machine
//	that check finds every confirmed record, once and unchanged
//
// Other homes have a server, and a laptop with dfsctl sync. SQLite, git and editors work on both sides while the link
// is cut again and again. Both sides must become equal, each conflict copy must pass the program's check, and every
// confirmed record must be in some copy. A program that works on one side only must get no conflict copy.
//
// A script in testdata drives each program; driver.py has the protocol. The test's own process never touches a mount,
// so no fault can block it. A seed repeats the faults, but not the calls that they interrupt.
package programs
