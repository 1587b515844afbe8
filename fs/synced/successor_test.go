package synced

import "testing"

func TestOldNameStaysUntilNewNameIsSynced(t *testing.T) {
	const before, after = sqliteMagic + "1", sqliteMagic + "2"
	for _, rename := range [][3]string{{"d", "e", "e/db"}, {"d/db", "moved", "moved"}} {
		for _, others := range [][]string{nil, {"d/other", "text"}} {
			for _, use := range []func(sim *simulation, name string){
				func(sim *simulation, name string) { sim.a.find(name).writers++ },
				func(sim *simulation, name string) { sim.a.write(name+"-wal", sidecarMagic["-wal"][0]) },
				func(sim *simulation, name string) { sim.onSleep = func() { sim.a.write(name, after) } },
			} {
				sim := newSimWithFiles(t, append(others, "d/db", before)...)
				name := rename[2]
				sim.a.move(rename[0], rename[1])
				sim.a.write(name, after)
				use(sim, name)

				for range 2 {
					sim.settle()
					files := sim.drive.files()
					sim.require(files["d/db"] == before || files[name] == before, "the drive has no database")
					sim.a.start()
				}

				sim.a.find(name).writers = 0
				sim.a.remove(name + "-wal")
				files := sim.converge()
				sim.require(files[name] == after && files["d/db"] == "", "the rename is incomplete")
			}
		}
	}
}
