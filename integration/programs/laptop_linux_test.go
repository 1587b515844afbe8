package programs

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"dfs/fs/synced"
	"dfs/integration/harness"
)

// syncedHome is a server, and a laptop on which an ordinary user syncs a folder.
type syncedHome struct {
	*homeCluster
	server, laptop *machine
	userDir        string // her home directory
}

func newSyncedHome(t *testing.T, seed uint64) *syncedHome {
	h := &syncedHome{homeCluster: newEmptyHomeCluster(t, seed, "FAULTS=0 CUTS=%d")}
	h.userDir = filepath.Join(h.dir, "ann")
	h.must(h.runCommand("install", harness.Program("dfsctl"), h.dir)) // where she may run it

	h.cluster = harness.Start(t, 1, harness.Options{Net: true})
	h.server = &machine{name: "server", Peer: h.cluster.Peer(1), folder: h.cluster.Peer(1).Path("work")}
	h.laptop = &machine{
		name:   "laptop",
		Peer:   h.cluster.AddWithFlags("--no-store"),
		other:  h.server,
		folder: filepath.Join(h.userDir, "work"),
	}
	h.machines = []*machine{h.server, h.laptop}
	h.cluster.WaitHealthy()
	h.laptop.LimitBandwidth(10) // so that copies last long enough to be cut

	for _, m := range h.machines {
		h.must(os.Link(m.Log, filepath.Join(h.dir, m.name+".log")),
			h.runCommand("install", "-d", "-o", strconv.Itoa(nobodyUID), h.userDir, m.folder))
	}

	for _, p := range syncedPrograms {
		if p.isSelected() {
			h.addProgram(p, h.laptop)
		}
	}
	h.forEachProgram((*workload).create)
	if t.Failed() {
		t.FailNow()
	}

	h.runSync("add", h.laptop.folder, h.laptop.Path("work"), "--no-service")
	h.startService()
	t.Cleanup(h.killAll)
	h.awaitEqual()
	return h
}

func (h *syncedHome) syncCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(h.dir, "dfsctl"), append([]string{"sync"}, args...)...)
	cmd.Dir = h.userDir
	cmd.Env = []string{"HOME=" + h.userDir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobodyUID, Gid: nobodyUID}}
	return cmd
}

func (h *syncedHome) startService() {
	log, err := os.Create(filepath.Join(h.dir, "sync.log"))
	h.must(err)
	defer log.Close()
	cmd := h.syncCommand(h.t.Context(), "run")
	cmd.Stdout, cmd.Stderr = log, log
	h.must(cmd.Start())
	h.t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
}

// runSync runs a command of dfsctl sync.
func (h *syncedHome) runSync(args ...string) {
	ctx, cancel := context.WithTimeout(h.t.Context(), waitTimeout)
	defer cancel()
	if out, err := h.syncCommand(ctx, args...).CombinedOutput(); err != nil {
		h.t.Fatalf("dfsctl sync %q: %v: %s\n%+v", args, err, out, h.syncState())
	}
}

func (h *syncedHome) syncState() synced.PairReport {
	var list struct{ Folders []synced.PairReport }
	out, err := h.syncCommand(h.t.Context(), "list", "--json").Output() // the exit code depends on the state
	if json.Unmarshal(out, &list) != nil || len(list.Folders) != 1 {
		h.t.Fatalf("dfsctl sync list: %v: %s", err, out)
	}
	return list.Folders[0]
}

// awaitCopying chooses the moment of a cut: after a random amount of traffic, unless there is less to copy.
func (h *syncedHome) awaitCopying() {
	traffic := func() int64 {
		sent, received := h.laptop.Host().Traffic()
		return sent + received
	}
	time.Sleep(time.Second) // nothing travels before it is quiet
	targetTraffic := traffic() + 30_000 + h.rng.Int64N(150_000)
	for deadline := time.Now().Add(5 * time.Second); traffic() < targetTraffic && time.Now().Before(deadline); {
		time.Sleep(5 * time.Millisecond)
	}
}

// awaitRound waits until a new file has been synced. By then the service has handled all earlier changes of the laptop.
func (h *syncedHome) awaitRound() {
	name := "note" + strconv.Itoa(h.faults)
	h.must(h.runCommand("install", "-o", strconv.Itoa(nobodyUID), os.DevNull, filepath.Join(h.laptop.folder, name)))
	h.await(name+" arrives", func() error { return h.runCommand("test", "-e", filepath.Join(h.server.folder, name)) })
}

// awaitEqual needs all writers to have ended. Events alone must make the sides equal, before --wait scans everything.
func (h *syncedHome) awaitEqual() {
	for _, m := range h.machines { // a script kills git when it complains
		_ = h.runCommand("find", m.folder, "-name", "*.lock", "-delete") // directories may move meanwhile
	}

	compare := func() error {
		return h.runCommand("diff", "-rq", "-x", ".dfs-sync", "-x", ".dfs-sync-*.marker",
			h.laptop.folder, h.server.folder)
	}
	h.await("both sides are equal", func() error {
		if state := h.syncState().State; state != synced.Equal {
			return errors.New(string(state))
		}
		return compare()
	})

	h.runSync("list", "--wait")
	h.must(compare())
	h.logEvent("both sides are equal")
}

func (h *syncedHome) await(what string, check func() error) {
	for deadline := time.Now().Add(waitTimeout); check() != nil; time.Sleep(500 * time.Millisecond) {
		if time.Now().After(deadline) {
			h.t.Fatalf("waited in vain until %s: %v\n%+v", what, check(), h.syncState())
		}
	}
}
