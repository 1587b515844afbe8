package integration

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// watchFrom runs dfsctl watch with --json from an index on, and returns a function that reads its next event.
func watchFrom(t *testing.T, ctl *exec.Cmd, path string, from uint64) (nextEvent func() admin.FileEvent) {
	t.Helper()
	ctl.Args = append(ctl.Args, "watch", path, "--json", "--timeout", "2m", "--from", fmt.Sprint(from))
	out, err := ctl.StdoutPipe()
	must(t, err)
	ctl.Stderr = os.Stderr
	must(t, ctl.Start())
	t.Cleanup(func() {
		_ = ctl.Process.Kill()
		_ = ctl.Wait()
	})
	lines := json.NewDecoder(bufio.NewReader(out))
	return func() (e admin.FileEvent) {
		t.Helper()
		must(t, lines.Decode(&e))
		return e
	}
}

func TestDuAndWatchSeeChangesOfAnotherPeer(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	writer, p := c.Peer(1), c.Peer(2)
	var root admin.FileStat
	must(t, os.Mkdir(writer.Path("top"), 0o755))
	p.CtlJSON(&root, "stat", p.Path("top"))
	newCtlCmd := func() *exec.Cmd { return exec.Command(harness.Program("dfsctl"), "--data", p.Data) }

	nextEvent := watchFrom(t, newCtlCmd(), p.Path("top"), root.Changed+1)

	const oddName = "a\nb\xff"
	must(t, os.Mkdir(writer.Path("top", "new"), 0o755))
	must(t, os.WriteFile(writer.Path("top", "new", oddName), seededBytes(1, 5000), 0o644))
	must(t, os.Link(writer.Path("top", "new", oddName), writer.Path("top", "new", "link")))

	var sizes admin.Sizes
	if code := p.CtlJSON(&sizes, "du", p.Path("top")); code != 0 || sizes.Bytes != 5000 || sizes.Files != 1 ||
		len(sizes.Entries) != 1 || sizes.Entries[0].Path != "/top/new" {
		t.Errorf("du: exit code %d, %+v", code, sizes)
	}
	if out, _ := p.Ctl("du", p.Path("top")); !strings.HasPrefix(out, p.Path("top")+": ") {
		t.Errorf("du printed %q, want the path in the mount", out)
	}

	me, err := user.Current()
	must(t, err)
	var owners admin.OwnerSizes
	if code := p.CtlJSON(&owners, "du", p.Path("top"), "--by-owner"); code != 0 || len(owners.Owners) != 1 ||
		owners.Owners[0].Size != sizes.Size || fmt.Sprint(owners.Owners[0].UID) != me.Uid {
		t.Errorf("du --by-owner: exit code %d, %+v", code, owners)
	}
	table, _ := p.Ctl("du", p.Path("top"), "--by-owner")
	wantEnd := "OWNER 5.1 kB 5.0 kB 1 2 " + me.Username
	if !strings.HasSuffix(strings.Join(strings.Fields(table), " "), wantEnd) {
		t.Errorf("du --by-owner printed %q, want %q at its end", table, wantEnd)
	}

	must(t, os.Rename(writer.Path("top", "new"), writer.Path("top", "old")))
	must(t, os.Remove(writer.Path("top", "old", oddName)))
	must(t, os.Remove(writer.Path("top", "old", "link")))
	must(t, os.Remove(writer.Path("top", "old")))

	want := []string{"create /top/new", "create /top/new/" + oddName, "create /top/new/link",
		"rename /top/old /top/new", "remove /top/old/" + oddName, "remove /top/old/link", "remove /top/old"}
	var got []string
	sawChange := false
	for len(got) < len(want) {
		e := nextEvent()
		if e.Name != nil {
			e.Path = string(e.Name)
		}
		if e.Event == "change" {
			sawChange = sawChange || e.Path == "/top/new/"+oddName
			continue
		}
		got = append(got, strings.TrimSpace(e.Event+" "+e.Path+" "+e.From))
	}
	if !slices.Equal(got, want) || !sawChange {
		t.Errorf("%q, want %q; the write was seen: %v", got, want, sawChange)
	}

	out, code := p.Ctl("watch", p.Path("top", "new"), "--from", fmt.Sprint(root.Changed+1), "--count", "2")
	if code != 0 || !strings.Contains(out, ` create "/top/new/a\nb\xff"`) {
		t.Errorf("earlier events: exit code %d, %s", code, out)
	}
}
