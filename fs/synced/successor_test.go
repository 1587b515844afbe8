package synced

import "testing"

func TestOldNameStaysUntilNewNameIsSynced(t *testing.T) {
	const oldData, newData = sqliteMagic + "1", sqliteMagic + "2"
	for _, rename := range [][3]string{{"d", "e", "e/db"}, {"d/db", "moved", "moved"}} {
		for _, otherFiles := range [][]string{nil, {"d/other", "text"}} {
			for _, keepBusy := range []func(sim *simulation, name string){
				func(sim *simulation, name string) { sim.a.find(name).writers++ },
				func(sim *simulation, name string) { sim.a.write(name+"-wal", sidecarMagic["-wal"][0]) },
				func(sim *simulation, name string) { sim.onSleep = func() { sim.a.write(name, newData) } },
			} {
				sim := newSimWithFiles(t, append(otherFiles, "d/db", oldData)...)
				name := rename[2]
				sim.a.move(rename[0], rename[1])
				sim.a.write(name, newData)
				keepBusy(sim, name)

				for range 2 {
					sim.syncUntilIdle()
					files := sim.drive.files()
					sim.require(files["d/db"] == oldData || files[name] == oldData, "the drive has no database")
					sim.a.restart()
				}

				sim.a.find(name).writers = 0
				sim.a.remove(name + "-wal")
				files := sim.converge()
				sim.require(files[name] == newData && files["d/db"] == "", "the rename is incomplete")
			}
		}
	}
}
