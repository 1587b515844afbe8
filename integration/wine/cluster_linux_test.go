package wine

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/browser"
	"dfs/integration/harness"
)

func TestMain(m *testing.M) { Main(m) }

// mixedCluster is a cluster of two Linux peers and a Windows peer.
type mixedCluster struct {
	t                   *testing.T
	reader, writer      *harness.Peer // reader is drained: it stores no copy and runs no task, but it votes
	windows             *Peer
	files               map[string][]byte // written and not yet read, by their names in the drive's root
	writerID, windowsID string
	random              *rand.ChaCha8
}

func TestWindowsPeerWorksInLinuxCluster(t *testing.T) {
	Program(t, "dfsd") // build before the cluster runs
	c := harness.Start(t, 2, harness.Options{Copies: 2})
	x := &mixedCluster{
		t:       t,
		reader:  c.Peer(1),
		writer:  c.Peer(2),
		windows: NewPeer(t, "windows"),
		files:   map[string][]byte{},
		random:  rand.NewChaCha8([32]byte{}),
	}

	// Each step builds on those before it.
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"joins", x.checkJoin},
		{"serves the dashboard", x.checkDashboard},
		{"stores copies", x.checkStoresCopies},
		{"votes", x.checkVote},
		{"is the only source of files", x.checkOnlySource},
		{"runs tasks", x.checkTasks},
		{"leads", x.checkLeadership},
		{"is killed and comes back", x.checkRestartAfterKill},
		{"stops and starts", x.checkStopAndStart},
	} {
		t.Log("the Windows peer", step.name)
		step.run()
		if t.Failed() {
			return
		}
	}
}

func (x *mixedCluster) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

// ctl runs the Linux dfsctl against p, and returns its output.
func (x *mixedCluster) ctl(p *harness.Peer, args ...string) string {
	x.t.Helper()
	out, code := p.Ctl(args...)
	if code != 0 {
		x.t.Fatalf("dfsctl %v on %s: exit code %d: %s", args, p.Name(), code, out)
	}
	return out
}

func (x *mixedCluster) await(what string, holds func() bool) {
	x.t.Helper()
	for end := time.Now().Add(WaitTimeout); !holds(); <-time.After(100 * time.Millisecond) {
		if time.Now().After(end) {
			x.t.Fatalf("not reached: %s", what)
		}
	}
}

// windowsSeenBy returns the Windows peer in the status of a Linux peer.
func (x *mixedCluster) windowsSeenBy(p *harness.Peer) admin.PeerStatus {
	x.t.Helper()
	peers := p.Status().Peers
	i := slices.IndexFunc(peers, func(s admin.PeerStatus) bool { return s.Name == x.windows.Name })
	if i < 0 {
		x.t.Fatalf("%s does not know the Windows peer: %+v", p.Name(), peers)
	}
	return peers[i]
}

func (x *mixedCluster) waitHealthy() {
	x.t.Helper()
	x.windows.Must("wait", "healthy", "--timeout", WaitTimeout.String())
	x.ctl(x.writer, "wait", "healthy", "--timeout", WaitTimeout.String())
}

func (x *mixedCluster) checkJoin() {
	x.windows.Join(x.reader.Token(), "--no-mount", "--weaker-sandbox")
	x.waitHealthy()
	x.writerID = x.writer.Status().Self.ID
	x.windowsID = x.windows.Status().Self.ID
	if n := x.writer.Status().Cluster.Voters; n != 3 {
		x.t.Errorf("the cluster is healthy with %d voters", n)
	}

	// That number comes from the log. The list of peers follows with the next refresh of the roster.
	x.await("the Windows peer is listed as a voter", func() bool { return x.windowsSeenBy(x.writer).Voter })
	if s := x.windowsSeenBy(x.writer); s.State != "alive" || s.CapacityBytes == 0 {
		x.t.Errorf("the Windows peer is %+v", s)
	}
}

func (x *mixedCluster) checkDashboard() {
	resp, err := http.Get("http://" + x.windows.Status().Self.HTTP + "/metrics")
	x.must(err)
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || !bytes.Contains(text, []byte("\ndfs_")) {
		x.t.Errorf("metrics: %.200q, %v", text, err)
	}

	cmd := x.windows.Command("dfsctl", "dashboard", "--data", Path(x.windows.Data), "--listen", "127.0.0.1:0")
	out, err := cmd.StdoutPipe()
	x.must(err)
	x.must(cmd.Start())
	defer cmd.Wait()
	defer cmd.Process.Kill()

	link, err := bufio.NewReader(out).ReadString('\n')
	x.must(err)

	x.t.Run("page", func(t *testing.T) { // without a browser, only this part is skipped
		b := browser.Open(t)
		b.Navigate(strings.TrimSpace(link))
		b.Wait("three living peers", `document.querySelectorAll('main .dot.alive').length === 3 &&
			document.querySelector('main').textContent.includes('is healthy')`)
	})
}

// writeFiles writes new files of three sizes, and waits until their copies are synced.
func (x *mixedCluster) writeFiles(prefix string) {
	x.t.Helper()
	for _, size := range []int{513, 1 << 20, 9<<20 + 1} {
		name := fmt.Sprint(prefix, size)
		data := make([]byte, size)
		x.random.Read(data)
		x.must(os.WriteFile(x.writer.Path(name), data, 0o644))
		x.files[name] = data
	}
	x.ctl(x.writer, "wait", "durable", x.writer.Mount, "--timeout", WaitTimeout.String())
}

// wantCopies checks that each extent of a file is on the writer and on the Windows peer, and nowhere else.
func (x *mixedCluster) wantCopies(name string) {
	x.t.Helper()
	where, err := x.reader.Admin.Where(x.t.Context(), "/"+name)
	x.must(err)
	if len(where.Extents) == 0 {
		x.t.Fatalf("%s has no extents", name)
	}
	for _, e := range where.Extents {
		var on []string
		for _, r := range e.Replicas {
			on = append(on, r.Peer)
		}
		if len(on) != 2 || !slices.Contains(on, x.writerID) || !slices.Contains(on, x.windowsID) {
			x.t.Fatalf("%s at %d is on %v, not on %s and %s", name, e.Offset, on, x.writerID, x.windowsID)
		}
	}
}

func (x *mixedCluster) checkStoresCopies() {
	x.ctl(x.writer, "peer", "drain", x.reader.Name(), "--wait", "--timeout", WaitTimeout.String())
	x.writeFiles("first")
	for name := range x.files {
		x.wantCopies(name)
	}
	x.windows.Must("fsck") // each peer reads and verifies its copies
}

// checkVote leaves the writer dead. The reader's vote alone is no majority.
func (x *mixedCluster) checkVote() {
	x.writer.Kill()
	x.commitKey(x.reader, "without the writer")
}

// commitKey makes a change through p, and returns when the log has it.
func (x *mixedCluster) commitKey(p *harness.Peer, key string) {
	x.t.Helper()
	x.await("a change through "+p.Name(), func() bool { // an election may come first
		_, code := p.Ctl("kv", "set", key, "set")
		return code == 0
	})
	p.WaitReady()
}

// checkOnlySource needs a dead writer. The reader has no copy of the files, and has never had their bytes in a cache.
func (x *mixedCluster) checkOnlySource() {
	x.t.Helper()
	for name, want := range x.files {
		got, err := os.ReadFile(x.reader.Path(name))
		if err != nil || !bytes.Equal(got, want) {
			x.t.Errorf("%s: read %d bytes, which are not the %d written: %v", name, len(got), len(want), err)
		}
		x.wantCopies(name)
	}
	clear(x.files)
}

// checkTasks submits on Linux. Only the Windows peer takes tasks now.
func (x *mixedCluster) checkTasks() {
	script := filepath.Join(x.t.TempDir(), "square.star") // a Python script would wait for the writer
	x.must(os.WriteFile(script, []byte("def main(n):\n    return n * n\n"), 0o644))
	var task struct{ Peer string }
	if code := x.reader.CtlJSON(&task, "run", "--function", "main", "--args", "[12]", script); code != 0 ||
		task.Peer != x.windows.Name {
		x.t.Errorf("the script ended with %d on %q", code, task.Peer)
	}

	if out := x.windows.Must("run", "--function", "main", "--args", "[13]", Path(script)); out != "169\n" {
		x.t.Errorf("the script printed %q", out)
	}
	out, code := x.reader.Ctl("run", "--", "cmd", "/c", "ver & exit 7")
	if code != 7 || !strings.Contains(out, "Microsoft Windows") {
		x.t.Errorf("the command ended with %d and printed %q", code, out)
	}
}

// checkLeadership needs a writer that has missed changes. It cannot win an election against the Windows peer.
func (x *mixedCluster) checkLeadership() {
	x.reader.Kill()
	x.writer.Restart()
	x.commitKey(x.writer, "led by Windows")

	if leader := x.writer.Status().Cluster.Leader; leader != x.windowsID {
		x.t.Errorf("the leader is %s", leader)
	}
	x.ctl(x.writer, "kv", "get", "without the writer") // only the Windows peer can have passed it on
	x.reader.Restart()
	x.waitHealthy()
}

func (x *mixedCluster) checkRestartAfterKill() {
	x.writeFiles("before the kill")
	x.windows.Kill()
	x.commitKey(x.writer, "without Windows")
	x.windows.Restart()
	x.waitHealthy()

	if out := x.windows.Must("kv", "get", "without Windows"); strings.TrimSpace(out) != "set" {
		x.t.Errorf("the change that it missed reads %q", out)
	}

	x.writeFiles("after the kill")
	x.writer.Kill()
	x.commitKey(x.reader, "after the kill")
	x.checkOnlySource()
	x.writer.Restart()
}

func (x *mixedCluster) checkStopAndStart() {
	if out, code := x.windows.Run("dfsd", "up"); code == 0 || !strings.Contains(out, "already") {
		x.t.Errorf("a second start ended with %d: %s", code, out)
	}
	if out, code := x.windows.Run("dfsd", "stop"); code != 0 {
		x.t.Fatalf("stop ended with %d: %s", code, out)
	}
	x.windows.WaitEnd()

	if left, _ := filepath.Glob(filepath.Join(x.windows.Data, "*.sock")); len(left) > 0 {
		x.t.Errorf("left behind: %v", left)
	}
	if out, code := x.windows.Run("dfsctl", "status"); code == 0 || !strings.Contains(out, "no daemon runs") {
		x.t.Errorf("status of a stopped peer ended with %d: %s", code, out)
	}

	x.windows.Restart()
	x.waitHealthy()
	x.windows.Must("fsck")
}
