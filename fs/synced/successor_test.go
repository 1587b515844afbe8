package synced

import "testing"

func TestOldNameStaysUntilTheNewOneTravels(t *testing.T) {
	const before, after = sqliteMagic + "1", sqliteMagic + "2"
	for _, rename := range [][3]string{{"d", "e", "e/db"}, {"d/db", "moved", "moved"}} {
		for _, others := range [][]string{nil, {"d/other", "text"}} {
			for _, use := range []func(w *world, name string){
				func(w *world, name string) { w.a.find(name).writers++ },
				func(w *world, name string) { w.a.write(name+"-wal", sidecarMagic["-wal"][0]) },
				func(w *world, name string) { w.onSleep = func() { w.a.write(name, after) } },
			} {
				w := worldWith(t, append(others, "d/db", before)...)
				name := rename[2]
				w.a.move(rename[0], rename[1])
				w.a.write(name, after)
				use(w, name)

				for range 2 {
					w.settle()
					files := w.drive.files()
					w.require(files["d/db"] == before || files[name] == before, "the drive has no database")
					w.a.start()
				}

				w.a.find(name).writers = 0
				w.a.remove(name + "-wal")
				files := w.converge()
				w.require(files[name] == after && files["d/db"] == "", "the rename is incomplete")
			}
		}
	}
}
