package synced

import "testing"

func TestDatabaseWaitsForItsJournal(t *testing.T) {
	for _, suffix := range []string{"-wal", "-journal"} {
		for _, change := range []func(*place){
			func(p *place) { p.write("d/notes", sqliteMagic+"2") },
			func(p *place) { p.move("d/notes", "d/other") },
			func(p *place) { p.move("d", "e") },
			func(p *place) { p.remove("d/notes") },
		} {
			w := newWorld(t, 1, "*-journal")
			w.begin("d/notes", sqliteMagic+"1")
			w.drive.write("d/notes"+suffix, sidecarMagic[suffix][0])
			change(w.a.place)
			want := w.a.files()

			w.settle()
			w.require(w.drive.files()["d/notes"] == sqliteMagic+"1", "the database has changed")
			w.require(w.b.find("d/notes"+suffix) == nil, "the journal has travelled")
			w.a.isStuck("d/notes", "Do not delete")

			w.drive.remove("d/notes" + suffix)
			w.require(len(w.converge()) == len(want), "the files should be %q", want)
		}
	}
}

func TestOnlySidecarsStayBehind(t *testing.T) {
	w := worldWith(t, "db", sqliteMagic, "db-wal", "", "db-shm", "index", "db-journal", string(make([]byte, 512)),
		"travel", "plans", "travel-journal", "day 1", "old-journal/1", "day 2")
	w.b.has("db", sqliteMagic, "travel", "plans", "travel-journal", "day 1", "old-journal/1", "day 2")
}

func TestDatabaseThatIsOpenedAtAnyCallKeepsItsJournal(t *testing.T) {
	var opened *inode
	open := accident{"an open", func(w *world, _ *call) {
		opened = w.drive.find("db")
		opened.writers++
		w.drive.write("db-wal", sidecarMagic["-wal"][0])
	}}

	atEveryCall(t, 1, []accident{open}, func(w *world) {
		w.begin("db", sqliteMagic+"1")
		w.a.write("db", sqliteMagic+"2")
		opened = nil
	}, func(w *world) {
		w.settle()
		if opened != nil {
			w.require(w.drive.find("db") == opened, "the journal is beside another database")
			w.drive.writeTo(opened, "db", sqliteMagic+"3")
			w.drive.remove("db-wal")
			opened.writers--
		}
		w.converge()
	})
}

// afterRace lets a program reach a file of the drive right before its displacement. Then each fault strikes at each
// later call. In the short tier, the faults take turns.
func afterRace(t *testing.T, name string, prepare func(*world), reach, check func(*world, *inode)) {
	for i, fault := range faults {
		for n, struck := i%longStride, true; struck; n += longStride {
			w := newWorld(t, uint64(n))
			calls := 0
			prepare(w)
			file := w.drive.find(name)
			w.before(renames(name), func(*call) {
				reach(w, file)
				w.before(func(*call) bool { calls++; return calls > n }, func(c *call) { fault.strike(w, c) })
			})
			w.a.round()
			struck = w.hook == nil
			w.hook = nil
			w.settle()
			check(w, file)
		}
	}
}

func TestDisplacedDatabaseKeepsItsJournalAfterAFault(t *testing.T) {
	journal := sidecarMagic["-wal"][0]
	for _, change := range []func(*place){
		func(p *place) { p.write("db", sqliteMagic+"2") },
		func(p *place) { p.remove("db") },
	} {
		for writers := range 2 {
			afterRace(t, "db", func(w *world) {
				w.begin("db", sqliteMagic+"1")
				change(w.a.place)
			}, func(w *world, db *inode) {
				db.writers = writers
				w.drive.write("db-wal", journal)
			}, func(w *world, db *inode) {
				name := "db"
				if db.writers == 0 && w.drive.find(name) != db {
					name = "db.conflict-1"
				}

				w.require(w.drive.find(name) == db && w.drive.files()[name+"-wal"] == journal, "they are parted")
				w.drive.writeTo(db, name, sqliteMagic+"3")
				if successor := w.drive.find("db"); successor != nil && successor != db {
					w.drive.fill(successor, "spoilt by the journal")
				}

				w.drive.remove(name + "-wal")
				w.drive.remove("db-wal")
				db.writers = 0
				w.converge()
			})
		}
	}
}
