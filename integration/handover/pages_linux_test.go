package handover

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// sharedDirs returns the paths under which three programs reach one new directory: on ext4, and through three mounts.
func sharedDirs(t *testing.T) map[string][]string {
	ext4 := newExt4Checker(t).ext4
	c := harness.Start(t, 3, harness.Options{})
	if err := os.Mkdir(c.Peer(1).Path("shared"), 0o755); err != nil {
		t.Fatal(err)
	}
	return map[string][]string{
		"ext4": {ext4, ext4, ext4},
		"dfs":  {c.Peer(1).Path("shared"), c.Peer(2).Path("shared"), c.Peer(3).Path("shared")},
	}
}

func requireNoConflictCopy(t *testing.T, dir string) {
	t.Helper()
	if copies, _ := filepath.Glob(filepath.Join(dir, "*conflict*")); len(copies) > 0 {
		t.Errorf("got conflict copies: %v", copies)
	}
}

func TestSharedMappingsKeepAllChangesOfOnePage(t *testing.T) {
	testenv.NeedAll(t, "it builds the programs, and starts a cluster")
	for name, dirs := range sharedDirs(t) {
		t.Run(name+", msync", func(t *testing.T) { checkMsync(t, dirs[:2]) })
		t.Run(name+", numpy", func(t *testing.T) { checkMemmap(t, dirs) })
	}
}

// checkMsync lets each program change its own byte of a page. They call msync in turn, or at the same time.
func checkMsync(t *testing.T, dirs []string) {
	pool := newPythonPool(t)
	programs := []*harness.Python{pool.take(), pool.take()}
	for _, size := range []int{2, 20_000} { // the shorter file lives in its inode
		name := fmt.Sprint("file", size)
		programs[0].Must(t, fmt.Sprintf(`create(%q, b"." * %d)`, filepath.Join(dirs[0], name), size))
		for i, program := range programs {
			program.Must(t, fmt.Sprintf(`end_case(); map_file(open_file(%q, os.O_RDWR))`, filepath.Join(dirs[i], name)))
		}

		for round, letters := range []string{"AB", "CD", "..", "EF", "GH", "GI", "..", "JK"} {
			for i, program := range programs {
				program.Must(t, fmt.Sprintf(`ctypes.memmove(maps[0] + %d, b"%c", 1)`, i, letters[i]))
			}
			forEachParallel(programs, 1+round%2, func(_ int, program *harness.Python) {
				if out, err := program.Run(`msync(); "synced"`); out != "synced" {
					t.Errorf("msync: %q, %v", out, err)
				}
			})

			for _, program := range programs {
				program.Want(t, `ctypes.string_at(maps[0], 2).decode()`, letters)
				program.Want(t, `os.pread(descriptors[0], 2, 0).decode()`, letters)
			}
		}
	}
	requireNoConflictCopy(t, dirs[0])
}

// A dirty page outlives its daemon. Its program must get an error if the page cannot be merged.
func TestDirtyPageUndoesNoWriteThatItsDaemonHasMissed(t *testing.T) {
	testenv.NeedAll(t, "it builds the programs, and starts a cluster")
	d := newDrive(t, newExt4Checker(t).pythons, healthy)
	for name, absence := range map[string]func(meanwhile func()){
		"reload": func(meanwhile func()) { d.reader.Reload(); meanwhile() },
		"freeze": func(meanwhile func()) { d.reader.FreezeDaemon(); meanwhile(); d.reader.Thaw() },
		"crash":  func(meanwhile func()) { restart := d.reader.CrashWithoutRestart(); meanwhile(); restart() },
	} {
		writer, mapper := d.pythons.take(), d.pythons.take()
		writer.Must(t, fmt.Sprintf(`path = %q; create(path, b"." * 20000)`, d.voter.Path(name)))
		mapper.Must(t, fmt.Sprintf(`map_file(open_file(%q, os.O_RDWR))`, d.reader.Path(name)))
		mapper.Must(t, `ctypes.memmove(maps[0] + 1, b"B", 1)`)

		absence(func() { writer.Must(t, `f = open_file(path, os.O_WRONLY); write(f, b"A"); close(f)`) })
		_, syncErr := mapper.Run(`msync()`)

		got := writer.Must(t, `open(path).read(2)`)
		t.Logf("%s: the file has %q, msync: %v", name, got, syncErr)
		if got != "AB" && (got != "A." || syncErr == nil) {
			t.Errorf("%s: want both bytes, or an error", name)
		}
	}
}

// memmapScript fills a part of the rows of an array. Its arguments are the file, and the rows as a slice. Without
// the rows it prints the number of wrong ones.
const memmapScript = `
import sys, numpy
rows = numpy.memmap(sys.argv[1], dtype="f8", mode="r+", shape=(3000, 25))
want = numpy.random.default_rng(1).random(rows.shape)
if len(sys.argv) == 2:
    print((rows != want).any(axis=1).sum(), end="")
for count, row in enumerate(range(*map(int, sys.argv[2:] or [0]))):
    rows[row] = want[row]
    if count % 250 == 0:
        rows.flush()
rows.flush()
`

// checkMemmap lets three programs fill one array at the same time: a third each, and then every third row each.
func checkMemmap(t *testing.T, dirs []string) {
	if exec.Command("/usr/bin/python3", "-c", "import numpy").Run() != nil {
		harness.SkipOrFail(t, "NumPy is missing: apt-get install python3-numpy libopenblas0-pthread")
	}
	run := func(args ...string) string {
		args = append([]string{"-c", memmapScript}, args...)
		out, err := exec.CommandContext(t.Context(), "/usr/bin/python3", args...).CombinedOutput()
		if err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return string(out)
	}

	for name, rows := range map[string][][]string{
		"thirds":      {{"0", "1000"}, {"1000", "2000"}, {"2000", "3000"}},
		"interleaved": {{"0", "3000", "3"}, {"1", "3000", "3"}, {"2", "3000", "3"}},
	} {
		if err := os.WriteFile(filepath.Join(dirs[0], name), make([]byte, 3000*25*8), 0o644); err != nil {
			t.Fatal(err)
		}

		forEachParallel(dirs, len(dirs), func(i int, dir string) {
			run(append([]string{filepath.Join(dir, name)}, rows[i]...)...)
		})

		if wrong := run(filepath.Join(dirs[1], name)); wrong != "0" {
			t.Errorf("%s: got %s wrong rows, want 0", name, wrong)
		}
	}
	requireNoConflictCopy(t, dirs[0])
}
