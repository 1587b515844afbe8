package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
)

// fakePeerGroup is a machine with fake peers. Each has its index in its cluster's name, so that the status shows who
// answered.
type fakePeerGroup []fakePeer

// startFakePeers starts a peer for each of clusters. Equal letters are one cluster.
func startFakePeers(t *testing.T, clusters string) (group fakePeerGroup) {
	t.Helper()
	for i, letter := range []byte(clusters) {
		p := startFakePeer(t)
		p.fake.ChangeStatus(func(s *admin.Status) { s.Cluster.Name = "via-" + string(rune('0'+i)) })
		dir := filepath.Join(p.data, "identity")
		member := fmt.Sprintf(`{"schema": 1, "id": %q}`, identity.ClusterID{letter})
		if err := errors.Join(os.Mkdir(dir, 0o700),
			os.WriteFile(filepath.Join(dir, "cluster.json"), []byte(member), 0o600)); err != nil {
			t.Fatal(err)
		}
		group = append(group, p)
	}
	return group
}

func (group fakePeerGroup) runCtl(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	var mounts []mounttab.Mount
	for _, p := range group {
		mounts = append(mounts, mounttab.Mount{Point: p.mnt, Data: p.data})
	}

	cmd := newRootCmd(&locate.Locator{ListMounts: func() ([]mounttab.Mount, error) { return mounts, nil }})
	var combined bytes.Buffer
	cmd.SetOut(&combined)
	cmd.SetErr(&combined)
	cmd.SetArgs(args)

	code = cli.Main(t.Context(), cmd, &combined)
	return code, combined.String()
}

func (group fakePeerGroup) expectOutput(t *testing.T, text string, args ...string) {
	t.Helper()
	if _, out := group.runCtl(t, args...); !strings.Contains(out, text) {
		t.Errorf("%q: want %q: %s", args, text, out)
	}
}

func TestClusterCommandsPickOneOfSeveralLocalPeers(t *testing.T) {
	group := startFakePeers(t, "aaa")
	group.expectOutput(t, "via-0 is healthy", "status")
	group.expectOutput(t, "healthy\n", "wait", "healthy")
	group[0].fake.ChangeStatus(func(s *admin.Status) { s.Self.Ready = false })
	group.expectOutput(t, "via-1 is healthy", "status")
	group[1].fake.ChangeStatus(func(s *admin.Status) { s.Peers = []admin.PeerStatus{{ID: s.Self.ID, Role: "reader"}} })
	group.expectOutput(t, "via-2 is healthy", "status")
	group.expectOutput(t, "via-0 is healthy", "status", "--data", group[0].data)

	// These commands are about the peer that is asked.
	for _, args := range []string{"wait ready", "bundle", "cluster recover", "run --confidential -- true"} {
		group.expectOutput(t, "several peers run here", strings.Fields(args)...)
	}
	group.expectOutput(t, "next: dfsctl run --data "+group[0].data+" --confidential -- echo 'a b', or",
		"run", "--confidential", "--", "echo", "a b")
}

// The fake peers have no control plane, so the error tells which one was asked.
func TestPathOfATaskChoosesThePeer(t *testing.T) {
	group := startFakePeers(t, "ab")
	inside, outside := filepath.Join(group[1].mnt, "x.py"), filepath.Join(t.TempDir(), "x.py")
	for _, file := range []string{inside, outside} {
		if err := os.WriteFile(file, []byte(`{"program": "print(1)"}`), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	group.expectOutput(t, "several peers run here", "status")
	group.expectOutput(t, "several peers run here", "run", outside)
	for _, args := range [][]string{
		{"run", inside},
		{"run", "--", inside},
		{"run", "--input", inside, outside},
		{"run", "--out", inside, outside},
		{"task", "batch", inside},
	} {
		group.expectOutput(t, "no control plane runs on "+group[1].data, args...)
	}

	group.expectOutput(t, "no control plane runs on "+group[0].data, "run", "--data", group[0].data, inside)
	t.Chdir(group[0].mnt)
	group.expectOutput(t, "no control plane runs on "+group[0].data, "run", inside)
}

func TestClusterCommandsExist(t *testing.T) {
	for _, path := range locate.ClusterCommands {
		c, _, err := newRootCmd(&locate.Locator{}).Find(strings.Fields(path))
		if err != nil || c.CommandPath() != "dfsctl "+path {
			t.Errorf("there is no dfsctl %s", path)
		}
	}
}

func TestMistypedCommandsGetSuggestions(t *testing.T) {
	group := fakePeerGroup{startFakePeer(t)}
	for args, next := range map[string]string{
		"df":      "dfsctl status for the space",
		"logs":    "dfsctl events;",
		"logs -f": "dfsctl events;",
		"start":   "dfsd up\n",
		"nodes":   "dfsctl peer list\n",

		"blocks":    "dfsctl where FILE",
		"replicas":  "dfsctl where FILE",
		"policy":    "dfsctl layout get DIR",
		"scheduler": "dfsctl sched --help",
		"memory":    "dfsctl mem --help",
		"semaphore": "dfsctl sem --help",

		"drain host-b":        "dfsctl peer drain host-b\n",
		"restore":             "dfsctl restore PATH\n",
		"signal":              "dfsctl proc signal, or dfsctl sem signal\n",
		"peer lst --json":     "dfsctl peer list --json\n",
		"cat":                 "dfsctl file get PATH -\n",
		"cat a b":             "dfsctl file get PATH -\n",
		"get":                 "dfsctl file get PATH .\n",
		"rm -r a":             "dfsctl file remove PATH\n",
		"snapshot rm a b":     "dfsctl snapshot remove a b\n",
		"token delete t1":     "dfsctl token revoke t1\n",
		"task kill 5":         "dfsctl task cancel 5\n",
		"Status":              "dfsctl status\n",
		"peers list":          "dfsctl peer list\n",
		"wehre it's":          `dfsctl where 'it'\''s'` + "\n",
		"wehre \x1b[2J":       `dfsctl where $'\x1b[2J'` + "\n",
		"run echo hi":         "dfsctl run -- echo hi\n",
		"run -i --cpu 5s cat": "dfsctl run --cpu 5s --stdin -- cat\n",
		"run ls -- -l":        "dfsctl run -- ls -l\n",
		"run ls -l":           "flags of the program come after --",

		// These only look like commands.
		"list": "dfsctl --help\n", "dd": "dfsctl --help\n", "pop": "dfsctl --help\n",
		"lesson": "dfsctl --help\n", "rink": "dfsctl --help\n", "tag": "dfsctl --help\n",
	} {
		group.expectOutput(t, "\nnext: "+next, strings.Fields(args)...)
	}

	if code, out := group.runCtl(t, "version"); code != 0 || !strings.HasPrefix(out, "dfsctl "+cli.Version+" ") {
		t.Errorf("version: %d %s", code, out)
	}
	group.expectOutput(t, `"version":"`, "--json", "version")
}
