package synced

import "testing"

func TestDatabaseWaitsForItsJournal(t *testing.T) {
	for _, suffix := range []string{"-wal", "-journal"} {
		for _, change := range []func(*site){
			func(s *site) { s.write("d/notes", sqliteMagic+"2") },
			func(s *site) { s.move("d/notes", "d/other") },
			func(s *site) { s.move("d", "e") },
			func(s *site) { s.remove("d/notes") },
		} {
			sim := newSimulation(t, 1, "*-journal")
			sim.writeAndSync("d/notes", sqliteMagic+"1")
			sim.drive.write("d/notes"+suffix, sidecarMagic[suffix][0])

			change(sim.a.site)
			want := sim.a.files()

			sim.syncUntilIdle()
			sim.require(sim.drive.files()["d/notes"] == sqliteMagic+"1", "the database has changed")
			sim.require(sim.b.find("d/notes"+suffix) == nil, "the journal has travelled")
			sim.a.requireStuck("d/notes", "Do not delete")

			sim.drive.remove("d/notes" + suffix)
			sim.require(len(sim.converge()) == len(want), "the files should be %q", want)
		}
	}
}

func TestOnlySQLiteSidecarFilesAreNotSynced(t *testing.T) {
	sim := newSimWithFiles(t, "db", sqliteMagic, "db-wal", "", "db-shm", "index",
		"db-journal", string(make([]byte, 512)), "travel", "plans", "travel-journal", "day 1", "old-journal/1", "day 2")
	sim.b.requireFiles("db", sqliteMagic, "travel", "plans", "travel-journal", "day 1", "old-journal/1", "day 2")
}

func TestDatabaseThatIsOpenedAtAnyCallKeepsItsJournal(t *testing.T) {
	var openDB *memInode
	openDatabase := disruption{"an open", func(sim *simulation, _ *treeCall) {
		openDB = sim.drive.find("db")
		openDB.writers++
		sim.drive.write("db-wal", sidecarMagic["-wal"][0])
	}}

	injectAtEveryCall(t, 1, []disruption{openDatabase}, func(sim *simulation) {
		sim.writeAndSync("db", sqliteMagic+"1")
		sim.a.write("db", sqliteMagic+"2")
		openDB = nil
	}, func(sim *simulation) {
		sim.syncUntilIdle()
		if openDB != nil {
			sim.require(sim.drive.find("db") == openDB, "the journal is beside another database")
			sim.drive.writeTo(openDB, "db", sqliteMagic+"3")
			sim.drive.remove("db-wal")
			openDB.writers--
		}
		sim.converge()
	})
}

// injectFaultsAfterRace lets a program reach a file of the drive right before its displacement. Then it injects each
// fault at each later call. In the short tier, the faults take turns.
func injectFaultsAfterRace(
	t *testing.T, name string, prepare func(*simulation), touchFile, check func(*simulation, *memInode),
) {
	for i, fault := range injectedFaults {
		for n, injected := i%longStride, true; injected; n += longStride {
			sim := newSimulation(t, uint64(n))
			calls := 0
			prepare(sim)
			file := sim.drive.find(name)

			sim.onceBefore(isRenameOf(name), func(*treeCall) {
				touchFile(sim, file)
				sim.onceBefore(func(*treeCall) bool { calls++; return calls > n },
					func(c *treeCall) { fault.inject(sim, c) })
			})

			sim.a.runRound()
			injected = sim.hook == nil
			sim.hook = nil
			sim.syncUntilIdle()
			check(sim, file)
		}
	}
}

func TestDisplacedDatabaseKeepsItsJournalAfterAFault(t *testing.T) {
	journal := sidecarMagic["-wal"][0]
	for _, change := range []func(*site){
		func(s *site) { s.write("db", sqliteMagic+"2") },
		func(s *site) { s.remove("db") },
	} {
		for writers := range 2 {
			injectFaultsAfterRace(t, "db", func(sim *simulation) {
				sim.writeAndSync("db", sqliteMagic+"1")
				change(sim.a.site)
			}, func(sim *simulation, db *memInode) {
				db.writers = writers
				sim.drive.write("db-wal", journal)
			}, func(sim *simulation, db *memInode) {
				name := "db"
				if db.writers == 0 && sim.drive.find(name) != db {
					name = "db.conflict-1"
				}

				sim.require(sim.drive.find(name) == db && sim.drive.files()[name+"-wal"] == journal, "they are parted")
				sim.drive.writeTo(db, name, sqliteMagic+"3")
				if successor := sim.drive.find("db"); successor != nil && successor != db {
					sim.drive.setData(successor, "spoilt by the journal")
				}

				sim.drive.remove(name + "-wal")
				sim.drive.remove("db-wal")
				db.writers = 0
				sim.converge()
			})
		}
	}
}
