package main

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	oldFileSize    = 3000
	filesPerFolder = 50
	tableRows      = 1000
)

// lockMemory is how long a mount reserves no file that another machine has locked, as the maker's sqlite3 has.
const lockMemory = 10 * time.Second

// oldFolderProbe measures workloads in folders that another mount has made. Each workload has a folder of its own, so
// that none gains from a delegation or a reservation of an earlier one.
type oldFolderProbe struct {
	dir   string
	files int           // in each tree
	span  time.Duration // of the workloads that repeat a call
	text  []byte        // of each file
}

func newOldFolderProbe(dir string, files int, span time.Duration) oldFolderProbe {
	return oldFolderProbe{dir, files, span, []byte(strings.Repeat("some text\n", oldFileSize/10))}
}

// measureOldFolders makes folders through the mount of maker, and works in them through that of dir. Both paths name
// the same directory.
func measureOldFolders(dir, maker string, files int, span time.Duration) {
	p := newOldFolderProbe(dir, files, span)
	source, err := os.MkdirTemp("", "fsprobe")
	exitOnError(err)
	defer os.RemoveAll(source)
	p.makeTree(source)
	p.makeFolders(maker)
	endDelegations(dir)
	time.Sleep(lockMemory)
	awaitQuiet()

	measureWork("old_sqlite_query", func() int { return p.repeatSQL("query", "SELECT n FROM t WHERE id = %d;") })
	measureWork("old_sqlite_commit", func() int {
		return p.repeatSQL("commit", "UPDATE t SET n = n + 1 WHERE id = %d; SELECT changes();")
	})
	measureWork("old_flock", func() int { return repeatFor(span, func(int) { p.lockFile() }) })
	measureWork("old_overwrite", func() int { return p.repeatWrite("overwrite", os.O_TRUNC, p.text) })
	measureWork("old_append", func() int { return p.repeatWrite("append", os.O_APPEND, p.text[:100]) })

	p.measureProgram("old_chmod", "chmod", "-R", "o-r", filepath.Join(dir, "chmod"))
	p.measureProgram("old_sed", append([]string{"sed", "-i", "s/some/more/"}, p.paths(filepath.Join(dir, "sed"))...)...)
	p.measureProgram("old_cp", "cp", "-r", source+"/.", filepath.Join(dir, "cp"))
	p.measureProgram("old_rm", "rm", "-r", filepath.Join(dir, "rm"))
}

// endDelegations looks at a whole tree. Its maker's delegations would have ended long ago if it were really old.
func endDelegations(dir string) {
	exitOnError(filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil {
			_, err = entry.Info()
		}
		return err
	}))
}

func (p oldFolderProbe) makeFolders(maker string) {
	for _, name := range []string{"overwrite", "append", "chmod", "sed", "rm"} {
		p.makeTree(filepath.Join(maker, name))
	}
	p.makeEmptyFolders(filepath.Join(maker, "cp"))

	for _, name := range []string{"query", "commit", "flock"} {
		exitOnError(os.Mkdir(filepath.Join(maker, name), 0o755))
		runProgram("sqlite3", filepath.Join(maker, name, "db"), fmt.Sprintf(`CREATE TABLE t (id INTEGER PRIMARY KEY, n);
			INSERT INTO t SELECT value, 1 FROM generate_series(0, %d)`, tableRows-1))
	}
}

// paths returns the paths of the files of a tree.
func (p oldFolderProbe) paths(tree string) []string {
	paths := make([]string, p.files)
	for i := range paths {
		paths[i] = filepath.Join(tree, strconv.Itoa(i/filesPerFolder), strconv.Itoa(i))
	}
	return paths
}

func (p oldFolderProbe) makeEmptyFolders(tree string) {
	for paths := range slices.Chunk(p.paths(tree), filesPerFolder) {
		exitOnError(os.MkdirAll(filepath.Dir(paths[0]), 0o755))
	}
}

func (p oldFolderProbe) makeTree(tree string) {
	p.makeEmptyFolders(tree)
	for _, path := range p.paths(tree) {
		exitOnError(os.WriteFile(path, p.text, 0o644))
	}
}

// repeatSQL gives one sqlite3 a line for each row in turn, and waits for its answer, which must be 1.
func (p oldFolderProbe) repeatSQL(folder, format string) int {
	cmd := exec.Command("sqlite3", "-bail", "-batch", filepath.Join(p.dir, folder, "db"))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	exitOnError(err)
	out, err := cmd.StdoutPipe()
	exitOnError(err)
	exitOnError(cmd.Start())

	answers := bufio.NewScanner(out)
	done := repeatFor(p.span, func(i int) {
		line := fmt.Sprintf(format, i%tableRows)
		_, err := io.WriteString(in, line+"\n")
		exitOnError(err)
		if !answers.Scan() || answers.Text() != "1" {
			exitOnError(fmt.Errorf("sqlite3 answers %q to %s", answers.Text(), line))
		}
	})

	exitOnError(in.Close())
	exitOnError(cmd.Wait())
	return done
}

func (p oldFolderProbe) lockFile() {
	f, err := os.Open(filepath.Join(p.dir, "flock", "db"))
	exitOnError(err)
	exitOnError(syscall.Flock(int(f.Fd()), syscall.LOCK_EX))
	exitOnError(f.Close())
}

// repeatWrite opens the files of a tree in turn with the given flag, writes to them, and closes them.
func (p oldFolderProbe) repeatWrite(tree string, flag int, data []byte) int {
	paths := p.paths(filepath.Join(p.dir, tree))
	return repeatFor(p.span, func(i int) { writeExisting(paths[i%len(paths)], flag, data) })
}

func writeExisting(path string, flag int, data []byte) {
	f, err := os.OpenFile(path, os.O_WRONLY|flag, 0)
	exitOnError(err)
	_, err = f.Write(data)
	exitOnError(err)
	exitOnError(f.Close())
}

// measureProgram measures a program that handles each file of a tree once.
func (p oldFolderProbe) measureProgram(name string, args ...string) {
	measureWork(name, func() int {
		runProgram(args...)
		return p.files
	})
}

// measureRemovals measures unlink and rmdir in a folder that the same mount has made.
func measureRemovals(dir string, n int) {
	exitOnError(os.Mkdir(dir, 0o755))
	path := func(i int) string { return filepath.Join(dir, strconv.Itoa(i)) }
	measure := func(name string, create, remove func(path string) error) {
		for i := range n {
			exitOnError(create(path(i)))
		}
		awaitQuiet()

		measureWork(name, func() int {
			for i := range n {
				exitOnError(remove(path(i)))
			}
			return n
		})
	}

	text := make([]byte, oldFileSize)
	fillRandom(text, 1)
	measure("new_unlink", func(path string) error { return os.WriteFile(path, text, 0o644) }, syscall.Unlink)
	measure("new_rmdir", func(path string) error { return os.Mkdir(path, 0o755) }, syscall.Rmdir)
}

func runProgram(args ...string) {
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		exitOnError(fmt.Errorf("%s: %w: %s", args[0], err, out))
	}
}
