package integration

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// Common programs work on the drive, also when one mount continues the work of another. Package programs covers
// databases.
func TestCommonProgramsWorkAcrossMounts(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	var mounts []string
	for _, p := range c.Peers() {
		mounts = append(mounts, p.Mount)
	}
	t.Run("git", func(t *testing.T) { checkGit(t, mounts) })
	t.Run("rsync and tar", func(t *testing.T) { checkRsyncAndTar(t, mounts) })
	t.Run("go build", func(t *testing.T) { checkGoBuild(t, mounts) })
	t.Run("fio", func(t *testing.T) { checkFio(t, mounts) })
	t.Run("stress-ng", func(t *testing.T) { checkStressNG(t, mounts) })
}

// runProgram runs a program in a directory and returns its output.
func runProgram(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q in %s: %v\n%s%s", program, args, dir, err, out, &stderr)
	}
	return string(out)
}

// copySources copies a source tree to dir/src: 230 files, and 1,200 in long runs.
func copySources(t *testing.T, dir string) {
	t.Helper()
	from := "os"
	if harness.Soak() {
		from = "runtime"
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	harness.CopyTree(t, filepath.Join(goSources(), from), filepath.Join(dir, "src"), nil)
}

// checkGit changes, clones, packs and checks one repository from all mounts in turn.
func checkGit(t *testing.T, mounts []string) {
	program := harness.NeedProgram(t, "git", "git")
	git := func(dir string, args ...string) string {
		t.Helper()
		return runProgram(t, dir, program, append([]string{"-c", "user.name=a", "-c", "user.email=a@example.org", "-c",
			"gc.auto=0"}, args...)...)
	}
	repoOn := func(mount int) string { return filepath.Join(mounts[mount], "repo") }
	cloneOn := func(mount int) string { return filepath.Join(mounts[mount], "clone") }

	copySources(t, repoOn(0))
	git(repoOn(0), "init", "-q")
	git(repoOn(0), "add", "-A")
	git(repoOn(0), "commit", "-qm", "first")
	if out := git(repoOn(1), "status", "--porcelain"); out != "" {
		t.Errorf("another mount's work tree is not what was committed: %.300s", out)
	}

	git(repoOn(1), "mv", "src", "moved")
	git(repoOn(1), "commit", "-qm", "second")
	git(mounts[2], "clone", "-q", "repo", "clone")
	git(cloneOn(0), "checkout", "-q", "HEAD~1")
	git(repoOn(0), "gc", "-q", "--prune=now")

	for _, dir := range []string{repoOn(2), cloneOn(1)} {
		git(dir, "fsck", "--full", "--strict")
		if n := strings.Count(git(dir, "log", "--all", "--format=%s"), "\n"); n != 2 {
			t.Errorf("%s has %d commits instead of 2", dir, n)
		}
	}
}

// checkRsyncAndTar copies a tree from the local disk to one mount, packs it on the next, and unpacks it on the third.
// It compares each copy with the original: names, bytes, holes, links, modes, owners, times, attributes and ACLs.
func checkRsyncAndTar(t *testing.T, mounts []string) {
	rsync, tar := harness.NeedProgram(t, "rsync", "rsync"), harness.NeedProgram(t, "tar", "tar")
	source := filepath.Join(t.TempDir(), "from")
	copySources(t, source)
	if err := addSpecialFiles(source); err != nil {
		t.Fatal(err)
	}

	wantSameTree := func(dir string) {
		t.Helper()
		if diff := runProgram(t, source, rsync, "-aHAX", "--checksum", "--delete", "--dry-run", "--itemize-changes",
			source+"/", dir); diff != "" {
			t.Errorf("%s differs: %.500s", dir, diff)
		}
	}

	runProgram(t, source, rsync, "-aHAXS", source+"/", filepath.Join(mounts[0], "copy"))
	wantSameTree(filepath.Join(mounts[1], "copy"))

	runProgram(t, filepath.Join(mounts[1], "copy"), tar, "--xattrs", "--acls", "--sparse", "-cf", "../copy.tar", ".")
	if err := os.Mkdir(filepath.Join(mounts[2], "unpacked"), 0o755); err != nil {
		t.Fatal(err)
	}
	runProgram(t, filepath.Join(mounts[2], "unpacked"), tar, "--xattrs", "--acls", "-xpf", "../copy.tar")
	wantSameTree(filepath.Join(mounts[0], "unpacked"))
}

// addSpecialFiles adds files that source trees lack: one for each property that copies often lose.
func addSpecialFiles(dir string) error {
	path := func(name string) string { return filepath.Join(dir, name) }
	err := errors.Join(
		os.WriteFile(path("a"), seededBytes(1, 10_000), 0o640),
		os.Link(path("a"), path("another name of a")),
		unix.Setxattr(path("a"), "user.colour", []byte("blue"), 0),
		unix.Setxattr(path("a"), "system.posix_acl_access", aclFor(4), 0),
		os.Chtimes(path("a"), time.Unix(1, 0), time.Unix(1_000_000_000, 123_456_789)),
		os.Symlink("nowhere", path("dangling")),
		unix.Mkfifo(path("fifo"), 0o600),
		os.WriteFile(path("holes"), []byte("x"), 0o600),
		os.Truncate(path("holes"), 8<<20),
	)
	if os.Geteuid() == 0 {
		err = errors.Join(err, os.Lchown(path("dangling"), aclOnlyUser, aclOnlyUser),
			os.Chown(path("holes"), aclOnlyUser, 0))
	}
	return err
}

// checkGoBuild writes a program on one mount, builds it on another and runs it on a third. Long runs also keep the
// compiler's cache on the drive.
func checkGoBuild(t *testing.T, mounts []string) {
	source := "package main\n\nfunc main() { print(\"hello\") }\n"
	env := []string{"GOFLAGS=", "GOWORK=off"}
	if harness.Soak() {
		source = "package main\n\nimport (\n\t\"net/http\"\n\t\"os\"\n)\n\nfunc main() { " +
			"os.Stderr.WriteString(http.StatusText(200)[:0] + \"hello\") }\n"
		env = append(env, "GOCACHE="+filepath.Join(mounts[1], "go-cache"), "GOTMPDIR="+mounts[1])
	}

	dirOn := func(mount int) string { return filepath.Join(mounts[mount], "hello") }
	err := errors.Join(os.Mkdir(dirOn(0), 0o755),
		os.WriteFile(filepath.Join(dirOn(0), "go.mod"), []byte("module hello\n"), 0o644),
		os.WriteFile(filepath.Join(dirOn(0), "main.go"), []byte(source), 0o644))
	if err != nil {
		t.Fatal(err)
	}

	runProgram(t, dirOn(1), "env", append(env, "go", "build", "-o", "hello", ".")...)
	if out, err := exec.Command(filepath.Join(dirOn(2), "hello")).CombinedOutput(); err != nil ||
		string(out) != "hello" {
		t.Errorf("the program prints %q, %v", out, err)
	}
}

// checkFio runs fio with random writes, verifies them on the same mount, and again on the next.
func checkFio(t *testing.T, mounts []string) {
	fio := harness.NeedProgram(t, "fio", "fio")
	size := "8m"
	if harness.Soak() {
		size = "256m"
	}
	for i, engineArgs := range [][]string{
		{"--name=written", "--ioengine=psync", "--bsrange=512-64k", "--bs_unaligned=1"},
		{"--name=mapped", "--ioengine=mmap", "--bs=4k", "--end_fsync=1"},
	} {
		job := append(engineArgs, "--rw=randwrite", "--size="+size, "--verify=crc32c", "--verify_fatal=1",
			"--verify_state_save=0")
		runProgram(t, mounts[i], fio, job...)
		runProgram(t, mounts[i+1], fio, append(job, "--verify_only")...)
	}
}

// checkStressNG runs all file system stressors of stress-ng at once, except those that test something else.
func checkStressNG(t *testing.T, mounts []string) {
	program := harness.NeedProgram(t, "stress-ng", "stress-ng")
	seconds := "4"
	if harness.Soak() {
		seconds = "60"
	}

	dir := filepath.Join(mounts[0], "stress")
	if err := os.Mkdir(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	runProgram(t, dir, program, "--class", "filesystem", "--all", "1", "--exclude", "bind-mount,binderfs,io,procfs",
		"--verify", "--timeout", seconds, "--temp-path", dir)
	if leftovers, err := os.ReadDir(filepath.Join(mounts[1], "stress")); err != nil || len(leftovers) > 0 {
		t.Errorf("left over: %v, %v", leftovers, err)
	}
}
