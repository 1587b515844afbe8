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

// smallHome has two peers with the defaults, whose disks have room for some 100 MiB of files.
type smallHome struct {
	bin
	p, q  *harness.Peer
	local string
	texts map[string][]byte // of the last complete saves
	saves uint64
}

func newSmallHome(t *testing.T) *smallHome {
	harness.Together(t)
	c := newCrowd(t, 2)
	h := &smallHome{bin: bin{c.Cluster, t}, p: c.Peer(1), q: c.Peer(2), local: t.TempDir(), texts: map[string][]byte{}}
	c.leaveFree(1, 450*mib)
	c.leaveFree(2, 450*mib)
	until(t, "the peers report their room", func() bool { return h.free() < 150*mib })
	return h
}

func (h *smallHome) free() int64 {
	var st unix.Statfs_t
	h.must(unix.Statfs(h.p.Mount, &st))
	return int64(st.Bavail) * int64(st.Frsize)
}

// These scripts save the file $0 as $1. The shell ignores the result of its close.
const (
	byCp     = `cp "$0" "$1"`
	byShell  = `{ head -c 1000; cat; } < "$0" > "$1"`
	byPython = `python3 -c 'import sys
with open(sys.argv[2], "w", encoding="latin1") as f: f.write(open(sys.argv[1], "rb").read().decode("latin1"))
' "$0" "$1"`
)

// trySave saves a new text of the given size.
func (h *smallHome) trySave(script, name string, size int) error {
	h.saves++
	text := content(h.saves, size)
	draft := filepath.Join(h.local, "draft")
	h.must(os.WriteFile(draft, text, 0o600))
	out, err := exec.Command("env", "LC_ALL=C", "bash", "-ec", script, draft, h.p.Path(name)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("save %d, of %s: %w: %s", h.saves, name, err, out)
	}
	h.texts[name] = text
	return nil
}

func (h *smallHome) refuses(name string, size int) {
	h.t.Helper()
	if err := h.trySave(byCp, name, size); err == nil || !strings.Contains(err.Error(), "No space left on device") {
		h.t.Fatalf("%d bytes for %s: %v", size, name, err)
	}
}

// comesBack restores the oldest version of a file on the other machine. It must be the last complete save.
func (h *smallHome) comesBack(name string) {
	h.t.Helper()
	var l admin.FileVersions
	h.q.CtlJSON(&l, "versions", h.q.Path(name))
	if len(l.Versions) == 0 {
		h.t.Fatalf("%s has no version", name)
	}
	h.ctl(2, 0, "", "restore", h.q.Path(name), "--id", l.Versions[len(l.Versions)-1].ID)
	h.has(h.p.Path(name), h.texts[name])
}

func TestSavesSucceedOnAFullDrive(t *testing.T) {
	harness.NeedProgram(t, "python3", "python3")
	h := newSmallHome(t)
	h.must(os.Mkdir(h.p.Path("new"), 0o755))

	each := func(script string) {
		for _, size := range []int{2000, 300_000, 16 * mib} {
			for _, dir := range []string{"", "new/"} {
				h.must(h.trySave(script, fmt.Sprint(dir, size), size))
			}
		}
	}

	each(byCp)
	fillUp(t, h.p)

	for _, script := range []string{byCp, byShell, byPython} {
		each(script)
	}
	for range 150 { // more than the allowance
		h.must(h.trySave(byShell, "new/300000", 300_000))
	}

	for name, text := range h.texts {
		h.has(h.q.Path(name), text)
	}
	h.must(os.Truncate(h.p.Path(fmt.Sprint(16*mib)), 0), h.trySave(byCp, "after emptying", 8*mib))
	h.must(os.Remove(h.p.Path("film1M")), h.trySave(byCp, "after removing", 30*mib))
}

func TestAFailedSaveKeepsTheOldText(t *testing.T) {
	harness.NeedProgram(t, "python3", "python3")
	h := newSmallHome(t)
	h.must(os.Mkdir(h.p.Path("new"), 0o755))
	h.must(h.trySave(byCp, "new/letter", 2000), h.trySave(byCp, "thesis", 8*mib), h.trySave(byCp, "book", 16*mib))
	fillUp(t, h.p)

	writer := systemPython(t, h.p.Mount, "")
	writer.Must(t, `f = open("book", "w"); f.write("x" * 100000); f.flush()`)
	if out, code := h.p.Dfsd("reload"); code != 0 {
		t.Fatalf("reload: %s", out)
	}
	h.refuses("download", 8*mib) // the old book would make room for it
	_, _ = writer.Run("import os; os.kill(os.getpid(), 9)")
	h.refuses("book", 40*mib)
	h.comesBack("book")

	for _, name := range []string{"new/letter", "thesis"} {
		h.refuses(name, 40*mib)
		h.refuses(name, 40*mib)
		h.comesBack(name)
	}
}

// addHeaders puts a header before each text, in place. The header of the first run is too long for a full drive.
const addHeaders = `import glob, sys
for name in sorted(glob.glob("texts/*")):
    text = open(name, "rb").read()
    try:
        with open(name, "wb") as f: f.write(b"#" * int(sys.argv[1]) + text)
    except OSError as e: print(e)
`

// statusCommand returns the first line of the status that has a part.
func (h *smallHome) statusCommand(part string) string {
	h.t.Helper()
	out, _ := h.p.Ctl("status")
	for line := range strings.Lines(out) {
		if strings.Contains(line, part) {
			return strings.TrimSpace(line)
		}
	}
	h.t.Fatalf("the status lacks %q:\n%s", part, out)
	return ""
}

func TestOldTextsOutliveFiveRunsOfAScript(t *testing.T) {
	const texts = 22 // more than the status lists
	harness.NeedProgram(t, "python3", "python3")
	h := newSmallHome(t)
	root := person{t: t, programs: programsForAll(t), at: h.p}
	name := func(i int) string { return fmt.Sprintf("texts/%02d", i) }
	h.must(os.Mkdir(h.p.Path("texts"), 0o755))
	for i := range texts {
		h.must(h.trySave(byCp, name(i), 200_000))
	}
	h.save(h.p.Path("headers.py"), []byte(addHeaders))
	fillUp(t, h.p)

	root.types("python3 headers.py 8000000", 0, "No space left on device")
	// Sometimes the header's first window fits. The next save would then be longer than the text, and end its hold.
	root.types("find texts -type f -size +0c -exec truncate -s 0 {} +", 0, "")

	for run := 2; run <= 5; run++ {
		root.types("python3 headers.py 20", 0, "")
		h.refuses("download", 8*mib)
	}
	h.has(h.q.Path(name(0)), []byte(strings.Repeat("#", 4*20)))
	if held := h.p.Status().FailedSaves.Count; held != texts {
		t.Fatalf("%d of %d texts are held", held, texts)
	}

	root.types(strings.Replace(h.statusCommand("dfsctl trash empty FILE"), "FILE", name(0), 1), 0, "deleted")
	if held := h.p.Status().FailedSaves.Count; held != texts-1 {
		t.Fatalf("after the end of one hold, %d of %d texts are held", held, texts)
	}

	root.types(h.statusCommand(" --at ")+" --yes", 6, name(0)) // that file has no version any more
	for i := 1; i < texts; i++ {
		h.has(h.q.Path(name(i)), h.texts[name(i)])
	}
	if saves := h.p.Status().FailedSaves; saves.Count > 0 {
		t.Errorf("after the restore, the status has %+v", saves)
	}
}

func TestAnOldTextOutlivesSavesByRenameAndTheRestoreOfAFragment(t *testing.T) {
	h := newSmallHome(t)
	root := person{t: t, programs: programsForAll(t), at: h.p}
	h.must(h.trySave(byCp, "t1", 405_000))
	fillUp(t, h.p)
	h.refuses("t1", 40*mib)
	root.types("echo one > t1 && echo two > t1", 0, "")

	var versions admin.FileVersions
	h.p.CtlJSON(&versions, "versions", h.p.Path("t1"))
	for _, replace := range []string{
		"dfsctl restore t1 --id " + versions.Versions[0].ID,
		"sed -i '1i hdr' t1",
		"sed -i.bak '1i hdr' t1 && sed -i.bak '1i hdr' t1 && rm t1.bak",
	} {
		root.types(replace, 0, "")

		if saves := h.p.Status().FailedSaves; saves.Count != 1 || saves.Files[0].Path != "/t1" {
			t.Fatalf("after %s, the status has %+v", replace, saves)
		}
	}

	root.types("dd if=/dev/urandom of=filler bs=64k", 1, "No space left on device")

	stranger := root
	stranger.id = 41001
	stranger.types("dfsctl trash empty t1 --yes", 0, "only root and the owner")

	out, _ := h.p.Ctl("versions", h.p.Path("t1"))
	_, hint, _ := strings.Cut(out, "to get one back: ")
	root.types(strings.TrimSpace(hint), 0, "")
	h.has(h.q.Path("t1"), h.texts["t1"])
	if saves := h.p.Status().FailedSaves; saves.Count > 0 {
		t.Errorf("after the restore, the status has %+v", saves)
	}
}

func TestProgramsShareTheLastRoom(t *testing.T) {
	h := newSmallHome(t)
	h.save(h.p.Path("film"), content(0, int(h.free()-12*mib)))
	h.ctl(1, 0, "", "wait", "durable", h.p.Mount)

	text := content(1, 3_000_000)
	var accepted [8]int
	var writers sync.WaitGroup
	for i := range accepted {
		f, err := os.Create(h.p.Path(fmt.Sprint(i)))
		h.must(err)
		defer f.Close()
		writers.Go(func() { accepted[i], _ = f.Write(text) })
	}
	writers.Wait()

	if code, _ := h.p.Terminate(); code != 0 {
		t.Errorf("the stop has the exit code %d", code)
	}
	h.p.Restart()

	sum := 0
	for i, n := range accepted {
		h.has(h.p.Path(fmt.Sprint(i)), text[:n])
		sum += n
	}
	if sum < 6*mib || sum == len(accepted)*len(text) {
		t.Errorf("12 MiB of room took %d bytes", sum)
	}
}
