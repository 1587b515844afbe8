package handover

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// runOnExt4AndDrive runs a workload on ext4, and then on three mounts of a drive. Each of its three programs begins in
// the same empty directory, which all of them have listed.
func runOnExt4AndDrive(t *testing.T, workload func(t *testing.T, programs []*harness.Python)) {
	testenv.NeedAll(t, "it builds the programs, and starts a cluster")
	checker := newExt4Checker(t)
	run := func(t *testing.T, mounts ...string) {
		if err := os.Mkdir(filepath.Join(mounts[0], "work"), 0o755); err != nil {
			t.Fatal(err)
		}

		var programs []*harness.Python
		for _, mount := range mounts {
			program := checker.pythons.take()
			defer program.Kill()
			program.Must(t, fmt.Sprintf(`os.chdir(%q); os.listdir()`, filepath.Join(mount, "work")))
			programs = append(programs, program)
		}
		workload(t, programs)
	}

	t.Run("ext4", func(t *testing.T) { run(t, checker.ext4, checker.ext4, checker.ext4) })
	t.Run("drive", func(t *testing.T) {
		c := harness.Start(t, 3, harness.Options{})
		run(t, c.Peer(1).Mount, c.Peer(2).Mount, c.Peer(3).Mount)
	})
}

func TestMarkerDoesNotOvertakeAnOpenFile(t *testing.T) {
	runOnExt4AndDrive(t, func(t *testing.T, programs []*harness.Python) {
		writer, reader := programs[0], programs[1]
		for i, tc := range []struct{ name, prepare, announce, seen string }{
			{"mkdir", `pass`, `os.mkdir("done")`, `os.path.exists("done")`},
			{"rmdir", `pass`, `os.rmdir("done")`, `not os.path.exists("done")`},
			{"a new directory", `os.mkdir("new")`, `create("new/done", b"")`, `os.path.exists("new/done")`},
			{
				// The exit of a child would flush the descriptors that it has inherited, so this one has none.
				"a child",
				`import subprocess as s; child = s.Popen("read _; mkdir marker", shell=True, stdin=s.PIPE)`,
				`child.communicate(b"\n")`,
				`os.path.exists("marker")`,
			},
		} {
			reader.Must(t, fmt.Sprintf(`create("out%d", b"")`, i))
			writer.Must(t, tc.prepare)

			writer.Must(t, fmt.Sprintf(`write(open_file("out%d", os.O_WRONLY), b"x"); %s`, i, tc.announce))

			if got := reader.Must(t, fmt.Sprintf(`%s and open("out%d").read()`, tc.seen, i)); got != "x" {
				t.Errorf("%s: the reader gets %q, want \"x\"", tc.name, got)
			}
		}
	})
}

// dotfileScript uses SQLite's locks for file systems without fcntl: a directory beside the database.
const dotfileScript = `
db = sqlite3.connect("file:jobs.db?vfs=unix-dotfile", uri=True, timeout=120, isolation_level=None)
db.execute("PRAGMA synchronous=off")

def insert(count):
    return " ".join(str(db.execute("INSERT INTO jobs DEFAULT VALUES").lastrowid) for _ in range(count))
`

func TestSQLiteWithDotfileLocksKeepsAllRows(t *testing.T) {
	runOnExt4AndDrive(t, func(t *testing.T, programs []*harness.Python) {
		for _, program := range programs {
			program.Must(t, dotfileScript)
			program.Must(t, `db.execute("CREATE TABLE IF NOT EXISTS jobs (id INTEGER PRIMARY KEY)")`)
		}

		var inserts sync.WaitGroup
		for _, program := range programs {
			inserts.Go(func() {
				ids, err := program.Run(`insert(12)`)
				if err != nil {
					t.Error(err)
				}
				t.Log("row IDs:", ids)
			})
		}
		inserts.Wait()

		for _, program := range programs {
			program.Want(t, `db.execute("SELECT count(*), max(id) FROM jobs").fetchall()`, "[(36, 36)]")
			program.Want(t, `db.execute("PRAGMA integrity_check").fetchall()`, "[('ok',)]")
		}
	})
}
