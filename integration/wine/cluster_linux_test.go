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
	mixed := &mixedCluster{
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
		{"joins", mixed.checkJoin},
		{"serves the dashboard", mixed.checkDashboard},
		{"stores copies", mixed.checkStoresCopies},
		{"votes", mixed.checkVote},
		{"is the only source of files", mixed.checkOnlySource},
		{"runs tasks", mixed.checkTasks},
		{"leads", mixed.checkLeadership},
		{"is killed and comes back", mixed.checkRestartAfterKill},
		{"stops and starts", mixed.checkStopAndStart},
	} {
		t.Log("the Windows peer", step.name)
		step.run()
		if t.Failed() {
			return
		}
	}
}

func (m *mixedCluster) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// ctl runs the Linux dfsctl against p, and returns its output.
func (m *mixedCluster) ctl(p *harness.Peer, args ...string) string {
	m.t.Helper()
	out, code := p.Ctl(args...)
	if code != 0 {
		m.t.Fatalf("dfsctl %v on %s: exit code %d: %s", args, p.Name(), code, out)
	}
	return out
}

func (m *mixedCluster) await(what string, condition func() bool) {
	m.t.Helper()
	for deadline := time.Now().Add(WaitTimeout); !condition(); <-time.After(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			m.t.Fatalf("not reached: %s", what)
		}
	}
}

// windowsSeenBy returns the Windows peer in the status of a Linux peer.
func (m *mixedCluster) windowsSeenBy(p *harness.Peer) admin.PeerStatus {
	m.t.Helper()
	peers := p.Status().Peers
	i := slices.IndexFunc(peers, func(s admin.PeerStatus) bool { return s.Name == m.windows.Name })
	if i < 0 {
		m.t.Fatalf("%s does not know the Windows peer: %+v", p.Name(), peers)
	}
	return peers[i]
}

func (m *mixedCluster) waitHealthy() {
	m.t.Helper()
	m.windows.Must("wait", "healthy", "--timeout", WaitTimeout.String())
	m.ctl(m.writer, "wait", "healthy", "--timeout", WaitTimeout.String())
}

func (m *mixedCluster) checkJoin() {
	m.windows.Join(m.reader.Token(), "--no-mount", "--weaker-sandbox")
	m.waitHealthy()
	m.writerID = m.writer.Status().Self.ID
	m.windowsID = m.windows.Status().Self.ID
	if n := m.writer.Status().Cluster.Voters; n != 3 {
		m.t.Errorf("the cluster is healthy with %d voters", n)
	}

	// That number comes from the log. The list of peers follows with the next refresh of the roster.
	m.await("the Windows peer is listed as a voter", func() bool { return m.windowsSeenBy(m.writer).Voter })
	if s := m.windowsSeenBy(m.writer); s.State != "alive" || s.CapacityBytes == 0 {
		m.t.Errorf("the Windows peer is %+v", s)
	}
}

func (m *mixedCluster) checkDashboard() {
	resp, err := http.Get("http://" + m.windows.Status().Self.HTTP + "/metrics")
	m.must(err)
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || !bytes.Contains(text, []byte("\ndfs_")) {
		m.t.Errorf("metrics: %.200q, %v", text, err)
	}

	cmd := m.windows.Command("dfsctl", "dashboard", "--data", Path(m.windows.Data), "--listen", "127.0.0.1:0")
	out, err := cmd.StdoutPipe()
	m.must(err)
	m.must(cmd.Start())
	defer cmd.Wait()
	defer cmd.Process.Kill()

	link, err := bufio.NewReader(out).ReadString('\n')
	m.must(err)

	m.t.Run("page", func(t *testing.T) { // without a browser, only this part is skipped
		b := browser.Open(t)
		b.Navigate(strings.TrimSpace(link))
		b.Wait("three living peers", `document.querySelectorAll('main .dot.alive').length === 3 &&
			document.querySelector('main').textContent.includes('is healthy')`)
	})
}

// writeFiles writes new files of three sizes, and waits until their copies are synced.
func (m *mixedCluster) writeFiles(prefix string) {
	m.t.Helper()
	for _, size := range []int{513, 1 << 20, 9<<20 + 1} {
		name := fmt.Sprint(prefix, size)
		data := make([]byte, size)
		m.random.Read(data)
		m.must(os.WriteFile(m.writer.Path(name), data, 0o644))
		m.files[name] = data
	}
	m.ctl(m.writer, "wait", "durable", m.writer.Mount, "--timeout", WaitTimeout.String())
}

// requireCopies checks that each extent of a file is on the writer and on the Windows peer, and nowhere else.
func (m *mixedCluster) requireCopies(name string) {
	m.t.Helper()
	where, err := m.reader.Admin.Where(m.t.Context(), "/"+name)
	m.must(err)
	if len(where.Extents) == 0 {
		m.t.Fatalf("%s has no extents", name)
	}
	for _, e := range where.Extents {
		var holders []string
		for _, r := range e.Replicas {
			holders = append(holders, r.Peer)
		}
		if len(holders) != 2 || !slices.Contains(holders, m.writerID) || !slices.Contains(holders, m.windowsID) {
			m.t.Fatalf("%s at %d is on %v, not on %s and %s", name, e.Offset, holders, m.writerID, m.windowsID)
		}
	}
}

func (m *mixedCluster) checkStoresCopies() {
	m.ctl(m.writer, "peer", "drain", m.reader.Name(), "--wait", "--timeout", WaitTimeout.String())
	m.writeFiles("first")
	for name := range m.files {
		m.requireCopies(name)
	}
	m.windows.Must("fsck") // each peer reads and verifies its copies
}

// checkVote leaves the writer dead. The reader's vote alone is no majority.
func (m *mixedCluster) checkVote() {
	m.writer.Kill()
	m.commitKey(m.reader, "without the writer")
}

// commitKey makes a change through p, and returns when the log has it.
func (m *mixedCluster) commitKey(p *harness.Peer, key string) {
	m.t.Helper()
	m.await("a change through "+p.Name(), func() bool { // an election may come first
		_, code := p.Ctl("kv", "set", key, "set")
		return code == 0
	})
	p.WaitReady()
}

// checkOnlySource needs a dead writer. The reader has no copy of the files, and has never had their bytes in a cache.
func (m *mixedCluster) checkOnlySource() {
	m.t.Helper()
	for name, want := range m.files {
		got, err := os.ReadFile(m.reader.Path(name))
		if err != nil || !bytes.Equal(got, want) {
			m.t.Errorf("%s: read %d bytes, which are not the %d written: %v", name, len(got), len(want), err)
		}
		m.requireCopies(name)
	}
	clear(m.files)
}

// checkTasks submits on Linux. Only the Windows peer takes tasks now.
func (m *mixedCluster) checkTasks() {
	script := filepath.Join(m.t.TempDir(), "square.star") // a Python script would wait for the writer
	m.must(os.WriteFile(script, []byte("def main(n):\n    return n * n\n"), 0o644))
	var task struct{ Peer string }
	if code := m.reader.CtlJSON(&task, "run", "--function", "main", "--args", "[12]", script); code != 0 ||
		task.Peer != m.windows.Name {
		m.t.Errorf("the script ended with %d on %q", code, task.Peer)
	}

	if out := m.windows.Must("run", "--function", "main", "--args", "[13]", Path(script)); out != "169\n" {
		m.t.Errorf("the script printed %q", out)
	}
	out, code := m.reader.Ctl("run", "--", "cmd", "/c", "ver & exit 7")
	if code != 7 || !strings.Contains(out, "Microsoft Windows") {
		m.t.Errorf("the command ended with %d and printed %q", code, out)
	}
}

// checkLeadership needs a writer that has missed changes. It cannot win an election against the Windows peer.
func (m *mixedCluster) checkLeadership() {
	m.reader.Kill()
	m.writer.Restart()
	m.commitKey(m.writer, "led by Windows")

	if leader := m.writer.Status().Cluster.Leader; leader != m.windowsID {
		m.t.Errorf("the leader is %s", leader)
	}
	m.ctl(m.writer, "kv", "get", "without the writer") // only the Windows peer can have passed it on
	m.reader.Restart()
	m.waitHealthy()
}

func (m *mixedCluster) checkRestartAfterKill() {
	m.writeFiles("before the kill")
	m.windows.Kill()
	m.commitKey(m.writer, "without Windows")
	m.windows.Restart()
	m.waitHealthy()

	if out := m.windows.Must("kv", "get", "without Windows"); strings.TrimSpace(out) != "set" {
		m.t.Errorf("the change that it missed reads %q", out)
	}

	m.writeFiles("after the kill")
	m.writer.Kill()
	m.commitKey(m.reader, "after the kill")
	m.checkOnlySource()
	m.writer.Restart()
}

func (m *mixedCluster) checkStopAndStart() {
	if out, code := m.windows.Run("dfsd", "up"); code == 0 || !strings.Contains(out, "already") {
		m.t.Errorf("a second start ended with %d: %s", code, out)
	}
	if out, code := m.windows.Run("dfsd", "stop"); code != 0 {
		m.t.Fatalf("stop ended with %d: %s", code, out)
	}
	m.windows.WaitEnd()

	if sockets, _ := filepath.Glob(filepath.Join(m.windows.Data, "*.sock")); len(sockets) > 0 {
		m.t.Errorf("left behind: %v", sockets)
	}
	if out, code := m.windows.Run("dfsctl", "status"); code == 0 || !strings.Contains(out, "no daemon runs") {
		m.t.Errorf("status of a stopped peer ended with %d: %s", code, out)
	}

	m.windows.Restart()
	m.waitHealthy()
	m.windows.Must("fsck")
}
