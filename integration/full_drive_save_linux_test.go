package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// smallDrive has two peers with the defaults, whose disks have room for some 100 MiB of files.
type smallDrive struct {
	clusterFixture
	p, q      *harness.Peer
	localDir  string
	contents  map[string][]byte // of the last complete saves
	saveCount uint64
}

func startSmallDrive(t *testing.T) *smallDrive {
	harness.Parallel(t)
	c := startSmallDiskCluster(t, 2)
	d := &smallDrive{
		clusterFixture: clusterFixture{c.Cluster, t},
		p:              c.Peer(1),
		q:              c.Peer(2),
		localDir:       t.TempDir(),
		contents:       map[string][]byte{},
	}
	c.leaveFree(1, 450*mib)
	c.leaveFree(2, 450*mib)
	waitUntil(t, "the peers report their room", func() bool { return d.freeBytes() < 150*mib })
	return d
}

func (d *smallDrive) freeBytes() int64 {
	var st unix.Statfs_t
	d.must(unix.Statfs(d.p.Mount, &st))
	return int64(st.Bavail) * int64(st.Frsize)
}

// These scripts save the file $0 as $1. The shell ignores the result of its close.
const (
	saveByCp     = `cp "$0" "$1"`
	saveByShell  = `{ head -c 1000; cat; } < "$0" > "$1"`
	saveByPython = `python3 -c 'import sys
with open(sys.argv[2], "w", encoding="latin1") as f: f.write(open(sys.argv[1], "rb").read().decode("latin1"))
' "$0" "$1"`
)

// trySave saves a new text of the given size.
func (d *smallDrive) trySave(script, name string, size int) error {
	d.saveCount++
	content := seededBytes(d.saveCount, size)
	draft := filepath.Join(d.localDir, "draft")
	d.must(os.WriteFile(draft, content, 0o600))
	out, err := exec.Command("env", "LC_ALL=C", "bash", "-ec", script, draft, d.p.Path(name)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("save %d, of %s: %w: %s", d.saveCount, name, err, out)
	}
	d.contents[name] = content
	return nil
}

func (d *smallDrive) wantSaveRefused(name string, size int) {
	d.t.Helper()
	if err := d.trySave(saveByCp, name, size); err == nil || !strings.Contains(err.Error(), "No space left on device") {
		d.t.Fatalf("%d bytes for %s: %v", size, name, err)
	}
}

// wantRestorable restores the oldest version of a file on the other machine. It must be the last complete save.
func (d *smallDrive) wantRestorable(name string) {
	d.t.Helper()
	var versions admin.FileVersions
	d.q.CtlJSON(&versions, "versions", d.q.Path(name))
	if len(versions.Versions) == 0 {
		d.t.Fatalf("%s has no version", name)
	}
	d.ctl(2, 0, "", "restore", d.q.Path(name), "--id", versions.Versions[len(versions.Versions)-1].ID)
	d.wantContent(d.p.Path(name), d.contents[name])
}

func TestSavesSucceedOnFullDrive(t *testing.T) {
	harness.NeedProgram(t, "python3", "python3")
	d := startSmallDrive(t)
	d.must(os.Mkdir(d.p.Path("new"), 0o755))

	saveAllSizes := func(script string) {
		for _, size := range []int{2000, 300_000, 16 * mib} {
			for _, dir := range []string{"", "new/"} {
				d.must(d.trySave(script, fmt.Sprint(dir, size), size))
			}
		}
	}

	saveAllSizes(saveByCp)
	fillDrive(t, d.p)

	for _, script := range []string{saveByCp, saveByShell, saveByPython} {
		saveAllSizes(script)
	}
	for range 150 { // more than the allowance
		d.must(d.trySave(saveByShell, "new/300000", 300_000))
	}

	for name, text := range d.contents {
		d.wantContent(d.q.Path(name), text)
	}
	d.must(os.Truncate(d.p.Path(fmt.Sprint(16*mib)), 0), d.trySave(saveByCp, "after emptying", 8*mib))
	d.must(os.Remove(d.p.Path("film1M")), d.trySave(saveByCp, "after removing", 30*mib))
}

func TestFailedSaveKeepsOldContents(t *testing.T) {
	harness.NeedProgram(t, "python3", "python3")
	d := startSmallDrive(t)
	d.must(os.Mkdir(d.p.Path("new"), 0o755))
	d.must(d.trySave(saveByCp, "new/letter", 2000), d.trySave(saveByCp, "thesis", 8*mib),
		d.trySave(saveByCp, "book", 16*mib))
	fillDrive(t, d.p)

	writer := startSystemPython(t, d.p.Mount, "")
	writer.Must(t, `f = open("book", "w"); f.write("x" * 100000); f.flush()`)
	if out, code := d.p.Dfsd("reload"); code != 0 {
		t.Fatalf("reload: %s", out)
	}

	d.wantSaveRefused("download", 8*mib) // the old book would make room for it
	_, _ = writer.Run("import os; os.kill(os.getpid(), 9)")
	d.wantSaveRefused("book", 40*mib)
	d.wantRestorable("book")

	for _, name := range []string{"new/letter", "thesis"} {
		d.wantSaveRefused(name, 40*mib)
		d.wantSaveRefused(name, 40*mib)
		d.wantRestorable(name)
	}
}

// addHeadersScript puts a header before each text, in place. The header of the first run is too long for a full drive.
const addHeadersScript = `import glob, sys
for name in sorted(glob.glob("texts/*")):
    text = open(name, "rb").read()
    try:
        with open(name, "wb") as f: f.write(b"#" * int(sys.argv[1]) + text)
    except OSError as e: print(e)
`

// statusCommand returns the first line of the status that has a part.
func (d *smallDrive) statusCommand(part string) string {
	d.t.Helper()
	out, _ := d.p.Ctl("status")
	for line := range strings.Lines(out) {
		if strings.Contains(line, part) {
			return strings.TrimSpace(line)
		}
	}
	d.t.Fatalf("the status lacks %q:\n%s", part, out)
	return ""
}

func TestFallbacksSurviveRepeatedSavesOnFullDrive(t *testing.T) {
	const textCount = 22 // more than the status lists
	harness.NeedProgram(t, "python3", "python3")
	d := startSmallDrive(t)
	root := shellUser{t: t, programs: installForAllUsers(t), peer: d.p}
	textName := func(i int) string { return fmt.Sprintf("texts/%02d", i) }
	d.must(os.Mkdir(d.p.Path("texts"), 0o755))
	for i := range textCount {
		d.must(d.trySave(saveByCp, textName(i), 200_000))
	}
	d.save(d.p.Path("headers.py"), []byte(addHeadersScript))
	fillDrive(t, d.p)

	root.run("python3 headers.py 8000000", 0, "No space left on device")
	// Sometimes the header's first window fits. The next save would then be longer than the text, and end its hold.
	root.run("find texts -type f -size +0c -exec truncate -s 0 {} +", 0, "")

	for run := 2; run <= 5; run++ {
		root.run("python3 headers.py 20", 0, "")
		d.wantSaveRefused("download", 8*mib)
	}
	d.wantContent(d.q.Path(textName(0)), []byte(strings.Repeat("#", 4*20)))
	if held := d.p.Status().FailedSaves.Count; held != textCount {
		t.Fatalf("%d of %d texts are held", held, textCount)
	}

	root.run(strings.Replace(d.statusCommand("dfsctl trash empty FILE"), "FILE", textName(0), 1), 0, "deleted")
	if held := d.p.Status().FailedSaves.Count; held != textCount-1 {
		t.Fatalf("after the end of one hold, %d of %d texts are held", held, textCount)
	}

	root.run(d.statusCommand(" --at ")+" --yes", 6, textName(0)) // that file has no version any more
	for i := 1; i < textCount; i++ {
		d.wantContent(d.q.Path(textName(i)), d.contents[textName(i)])
	}
	if saves := d.p.Status().FailedSaves; saves.Count > 0 {
		t.Errorf("after the restore, the status has %+v", saves)
	}
}

func TestFallbackSurvivesRenameSavesAndRestores(t *testing.T) {
	d := startSmallDrive(t)
	root := shellUser{t: t, programs: installForAllUsers(t), peer: d.p}
	d.must(d.trySave(saveByCp, "t1", 405_000))
	fillDrive(t, d.p)
	d.wantSaveRefused("t1", 40*mib)
	root.run("echo one > t1 && echo two > t1", 0, "")

	var versions admin.FileVersions
	d.p.CtlJSON(&versions, "versions", d.p.Path("t1"))
	for _, replaceScript := range []string{
		"dfsctl restore t1 --id " + versions.Versions[0].ID,
		"sed -i '1i hdr' t1",
		"sed -i.bak '1i hdr' t1 && sed -i.bak '1i hdr' t1 && rm t1.bak",
	} {
		root.run(replaceScript, 0, "")

		if saves := d.p.Status().FailedSaves; saves.Count != 1 || saves.Files[0].Path != "/t1" {
			t.Fatalf("after %s, the status has %+v", replaceScript, saves)
		}
	}

	root.run("dd if=/dev/urandom of=filler bs=64k", 1, "No space left on device")

	otherUser := root
	otherUser.id = 41001
	otherUser.run("dfsctl trash empty t1 --yes", 0, "only root and the owner")

	out, _ := d.p.Ctl("versions", d.p.Path("t1"))
	_, hint, _ := strings.Cut(out, "to get one back: ")
	root.run(strings.TrimSpace(hint), 0, "")
	d.wantContent(d.q.Path("t1"), d.contents["t1"])
	if saves := d.p.Status().FailedSaves; saves.Count > 0 {
		t.Errorf("after the restore, the status has %+v", saves)
	}
}

func TestConcurrentWritesToLastFreeSpaceAreKept(t *testing.T) {
	d := startSmallDrive(t)
	d.save(d.p.Path("film"), seededBytes(0, int(d.freeBytes()-12*mib)))
	d.ctl(1, 0, "", "wait", "durable", d.p.Mount)

	text := seededBytes(1, 3_000_000)
	var accepted [8]int
	var writers sync.WaitGroup
	for i := range accepted {
		f, err := os.Create(d.p.Path(fmt.Sprint(i)))
		d.must(err)
		defer f.Close()
		writers.Go(func() { accepted[i], _ = f.Write(text) })
	}
	writers.Wait()

	if code, _ := d.p.Terminate(); code != 0 {
		t.Errorf("the stop has the exit code %d", code)
	}
	d.p.Restart()

	sum := 0
	for i, n := range accepted {
		d.wantContent(d.p.Path(fmt.Sprint(i)), text[:n])
		sum += n
	}
	if sum < 6*mib || sum == len(accepted)*len(text) {
		t.Errorf("12 MiB of room took %d bytes", sum)
	}
}
