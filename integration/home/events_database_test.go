//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// The bytes of its map file that SQLite locks in WAL mode.
const writerByte, readerByte, presenceByte = 120, 124, 128

// useDatabase opens a map file as the first program of a database does.
func useDatabase(m *Machine, path string, use func(File) error) error {
	return m.Use(func(d Mount) error {
		return d.Edit(path, func(f File) error {
			if err := cmp.Or(f.TryLockAt(presenceByte, true), f.TryLockAt(presenceByte, false)); err != nil {
				return err
			}
			return use(f)
		})
	})
}

// transact takes and frees the locks of a transaction.
func transact(f File) error {
	return cmp.Or(f.TryLockAt(readerByte, false), f.TryLockAt(writerByte, true),
		f.UnlockAt(writerByte), f.UnlockAt(readerByte))
}

// handOverDatabase takes a machine away that grants the locks of a database by itself. If another machine gets the
// database meanwhile, the first must grant no further lock.
func handOverDatabase(s *scenario) {
	m := s.randomMember()
	dir := s.newName("/data")
	other := pick(s.rng, s.membersExcept(m)...)
	path := dir + "/db-shm"
	s.Must(other.Use(func(d Mount) error { return cmp.Or(d.Mkdir(dir), d.SaveFile(path, nil)) }))

	err := useDatabase(m, path, func(f File) error {
		s.Must(transact(f))
		if err := useDatabase(other, path, transact); !errors.Is(err, fault.Locked) {
			s.Failf("%s opens the database of %s: %v", other, m, err)
		}

		s.trouble.begin()
		_, endOutage := pick(s.rng, suspendMachine, partitionMachine)(s, []*Machine{m})
		time.Sleep(s.randomAbsence())
		taken := useDatabase(other, path, transact) == nil
		endOutage()
		err := transact(f)
		if taken && err == nil {
			s.Failf("%s goes on with the database after %s has used it", m, other)
		}
		return err
	})

	s.Logf("%s has closed the database: %v", m, err)
	s.awaitHealth()
	s.Await(other.Name+" uses the database", func() error { return useDatabase(other, path, transact) })
	s.discardDir(dir)
}

// The fake clock advances with each round trip. The locks of an open database need none, and nothing outlasts them.
func TestDatabaseLocksNeedNoRoundTrip(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 2, func(h *homeFixture) {
		const path = "/db-shm"
		laptop := h.join(Hardware{Link: serverHardware.Link})
		h.save(h.first, path, 10)

		h.Must(useDatabase(laptop, path, func(f File) error {
			expectInstantLocks := func(when string) {
				start := time.Now()
				h.Must(transact(f))
				if time.Since(start) > 0 {
					h.Failf("%s: the locks of a transaction take %v", when, time.Since(start))
				}
			}

			expectInstantLocks("at first")
			time.Sleep(15 * time.Second)
			expectInstantLocks("after a pause")

			wake := laptop.Sleep(false, 0)
			time.Sleep(time.Second)
			locks := mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.Locks, error) {
				return n.Locks(ctx, path)
			})
			if len(locks.Files[0].Held) != 1 {
				h.Failf("the sleeper is not listed: %+v", locks)
			}
			h.requireLockCount("listed", 1)

			time.Sleep(40 * time.Second)
			wake()
			time.Sleep(15 * time.Second)
			h.Must(transact(f))
			expectInstantLocks("after a sleep")
			return nil
		}))

		defer laptop.Sleep(false, 0)()
		h.Must(useDatabase(h.first, path, transact))
	})
}
