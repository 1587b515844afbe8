package programs

import (
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"dfs/fs/fstest"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

var (
	faultCount = flag.Int("faults", harness.SizeByTier(-1, 100),
		"number of faults in all homes together; -1: the short form")
	withFlag    = flag.String("with", "", "run only the homes with a desktop, or with a laptop")
	onlyFlag    = flag.String("only", "", "run only the programs that match this regular expression")
	commitFlag  = flag.String("commit", "", "auto or writeback for all homes; by default every third has writeback")
	releaseFlag = flag.String("release", "", "run the peers of this release, such as 0.4.0")
)

func TestMain(m *testing.M) {
	fstest.IsolateMounts()
	flag.Parse()
	if testenv.OnlyQuick() { // the test skips, so it needs no programs
		m.Run()
		return
	}
	harness.Main(m)
}

// program is a set of files, and the processes that write them.
type program struct {
	name   string   // also that of its directory on the drive
	script string   // in testdata
	args   []string // for the script

	nearWriters, farWriters int  // writers on a machine that is drawn for the program, and on the other one
	hasIdleWriter           bool // a further near writer keeps the files open, and seldom uses them
	forks                   bool // the script starts further processes
	hasRival                bool // its locks keep a second machine out, so a rival may start there during an outage
	large                   bool // its files are too large for a slow link
	endsLast                bool // it ends last before a shutdown, and then writes much
}

var programs = []program{
	{name: "postgresql", script: "use_postgresql.py", nearWriters: 1, forks: true, large: true},
	{name: "mariadb", script: "use_mariadb.py", nearWriters: 1, forks: true, large: true, hasRival: true},
	{
		name:        "sqlite-delete-full",
		script:      "use_sqlite.py",
		args:        []string{"delete", "full"},
		nearWriters: 2,
		farWriters:  1,
	},
	{
		name:        "sqlite-delete-normal",
		script:      "use_sqlite.py",
		args:        []string{"delete", "normal"},
		nearWriters: 1,
		farWriters:  1,
	},
	{name: "sqlite-wal-full", script: "use_sqlite.py", args: []string{"wal", "full"}, nearWriters: 2, hasRival: true},
	{
		name:          "sqlite-wal-normal",
		script:        "use_sqlite.py",
		args:          []string{"wal", "normal"},
		nearWriters:   1,
		hasIdleWriter: true,
		hasRival:      true,
	},
	{
		name:        "sqlite-wal-turns",
		script:      "use_sqlite.py",
		args:        []string{"wal", "full", "turns"},
		nearWriters: 1,
		farWriters:  1,
	},
	{name: "lmdb", script: "use_lmdb.py", nearWriters: 2, hasRival: true},
	{name: "git", script: "use_git.py", nearWriters: 1, forks: true},
	{name: "qemu", script: "use_qemu.py", nearWriters: 1, forks: true, hasRival: true},
	{name: "reopen", script: "use_reopen.py", nearWriters: 1, farWriters: 1},
	{name: "leveldb", script: "use_leveldb.py", nearWriters: 1, hasRival: true},
	{name: "redis-always", script: "use_redis.py", args: []string{"always"}, nearWriters: 1, forks: true},
	{name: "redis-everysec", script: "use_redis.py", args: []string{"everysec"}, nearWriters: 1, forks: true},
	{name: "mv", script: "use_trees.py", args: []string{"mv"}, nearWriters: 1, forks: true, endsLast: true},
	{name: "rsync", script: "use_trees.py", args: []string{"rsync"}, nearWriters: 1, forks: true},
}

func (p program) isSelected() bool { return regexp.MustCompile(*onlyFlag).MatchString(p.name) }

// needSelected skips a test whose programs -only leaves out.
func needSelected(t *testing.T, list []program) {
	if !slices.ContainsFunc(slices.Concat(programs, syncedPrograms), program.isSelected) {
		t.Fatalf("no program matches %q", *onlyFlag)
	}
	if !slices.ContainsFunc(list, program.isSelected) {
		t.Skipf("none of its programs matches %q", *onlyFlag)
	}
}

// pythonPath is Debian's interpreter. Another one in PATH would not find Debian's modules.
const pythonPath = "/usr/bin/python3"

func needPrograms(t *testing.T) {
	harness.NeedFUSE(t)
	harness.NeedNet(t)
	for program, pkg := range map[string]string{
		"initdb":             "postgresql",
		"mariadb-install-db": "mariadb-server",
		"git":                "git",
		"qemu-io":            "qemu-utils",
		"redis-server":       "redis-server",
		"rsync":              "rsync",
	} {
		harness.NeedProgram(t, program, pkg)
	}

	for _, module := range []string{"lmdb", "plyvel"} {
		if exec.Command(pythonPath, "-c", "import "+module).Run() != nil {
			harness.SkipOrFail(t, "Python's module "+module+" is missing: apt-get install python3-"+module)
		}
	}
}

// peerPrograms returns the directory for harness.Options.ProgramsDir.
func peerPrograms(t *testing.T) string {
	for _, r := range harness.Releases {
		if r.Version == *releaseFlag {
			return r.Programs(t)
		}
	}
	if *releaseFlag != "" {
		t.Fatalf("there is no release %s", *releaseFlag)
	}
	return ""
}

// The faults are divided among homes with consecutive seeds. Homes mostly wait, so several run side by side.
func TestProgramsKeepConfirmedRecordsUnderFaults(t *testing.T) {
	testenv.NeedAll(t, "runs databases through faults")
	needSelected(t, programs)
	needPrograms(t)
	if *withFlag != "" && *faultCount != 0 && desktopHome.faultCount()+laptopHome.faultCount() == 0 {
		t.Fatalf("no home with a %s runs these programs", *withFlag)
	}

	programsDir := peerPrograms(t)

	for _, kind := range []homeKind{desktopHome, laptopHome} {
		perHome := len(kind.shortFaults) + len(kind.longFaults)
		for todo, seed := kind.faultCount(), testenv.FirstSeed(); todo > 0; todo, seed = todo-perHome, seed+1 {
			t.Run(fmt.Sprint(kind.secondName, "-seed=", seed), func(t *testing.T) {
				harness.Parallel(t)
				h := newHomeCluster(t, kind, seed, programsDir)
				for _, f := range kind.drawFaults(h.rng)[:min(todo, perHome)] {
					h.injectFault(f)
				}
				h.finishAndCheck()
				h.checkWatched()
			})
		}
	}
}
