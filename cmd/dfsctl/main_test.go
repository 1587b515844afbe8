package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
)

// fakePeer is a fake peer with a directory that counts as its mount.
type fakePeer struct {
	fake      *admintest.Fake
	data, mnt string
}

func startFakePeer(t *testing.T) fakePeer {
	return startCustomFakePeer(t, func(f *admintest.Fake) admin.ManagedPeer { return f })
}

// startCustomFakePeer is startFakePeer for a peer that adds methods to the fake.
func startCustomFakePeer(t *testing.T, wrapPeer func(*admintest.Fake) admin.ManagedPeer) fakePeer {
	t.Helper()
	t.Setenv("HOME", t.TempDir())
	t.Setenv("DFS_DATA", "")
	p := fakePeer{data: t.TempDir(), mnt: t.TempDir()}
	p.fake = admintest.New(p.data, p.mnt)
	server, err := admin.NewServer(admin.Options{Data: p.data})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	runErr := make(chan error, 1)
	go func() { runErr <- server.Run(ctx, wrapPeer(p.fake)) }()
	t.Cleanup(func() {
		cancel()
		if err := <-runErr; err != nil {
			t.Error(err)
		}
	})
	return p
}

func (p fakePeer) runCtl(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	cmd := newRootCmd(&locate.Locator{ListMounts: func() ([]mounttab.Mount, error) {
		return []mounttab.Mount{{Point: p.mnt, Data: p.data}},
			nil
	}})
	var outBuf, errBuf bytes.Buffer
	cmd.SetOut(&outBuf)
	cmd.SetErr(&errBuf)
	cmd.SetArgs(args)
	code = cli.Main(t.Context(), cmd, &errBuf)
	return code, outBuf.String(), errBuf.String()
}

func TestStatusReportsHealthFormatKeysAndSpace(t *testing.T) {
	p := startFakePeer(t)
	code, out, stderr := p.runCtl(t, "status", "--data", p.data)
	if code != 0 || !strings.HasPrefix(out, "amber-otter is healthy\n") || stderr != "" {
		t.Errorf("%d %q %q", code, out, stderr)
	}

	code, out, _ = p.runCtl(t, "status", "--data", p.data, "--json")
	var status admin.Status
	if err := json.Unmarshal([]byte(out), &status); err != nil || code != 0 || status.Schema != 1 {
		t.Errorf("%d %v %s", code, err, out)
	}

	p.fake.ChangeStatus(func(s *admin.Status) {
		s.Cluster.Health = admin.Degraded
		s.Cluster.Reason = "host-b is away"
	})
	code, out, stderr = p.runCtl(t, "status", "--data", p.data, "--json")
	if err := json.Unmarshal([]byte(out), &status); err != nil || code != cli.Degraded || status.Cluster.Reason == "" ||
		stderr != "" {
		t.Errorf("degraded: %d %v %s %s", code, err, out, stderr)
	}

	p.fake.ChangeStatus(func(s *admin.Status) {
		s.Cluster.Health = admin.Healthy
		s.Cluster.Reason = ""
		s.Cluster.FormatLevel = 1
		s.Cluster.FormatReason = "host-b runs an older dfs"
	})
	if code, out, stderr = p.runCtl(t, "status", "--data", p.data); code != 0 ||
		!strings.Contains(out, "\nformat level 1: host-b runs an older dfs\n") {
		t.Errorf("held back: %d %q %q", code, out, stderr)
	}

	p.fake.ChangeStatus(func(s *admin.Status) {
		s.Cluster.DataKey = 1
		s.Peers = []admin.PeerStatus{
			{Name: "a", PrivateKey: admin.KeyPlain},
			{Name: "b", PrivateKey: admin.KeyLocked},
			{Name: "old"},
			{Name: "c", PrivateKey: admin.KeyPlain},
		}
	})
	if _, out, _ = p.runCtl(t, "status", "--data", p.data); !strings.Contains(out, "a key file on b\n") ||
		!strings.Contains(out, "the files on a, c, because the key is stored there too (dfsd lock protects it)\n") {
		t.Errorf("private keys: %s", out)
	}

	p.fake.ChangeStatus(func(s *admin.Status) {
		s.Space = &admin.SpaceStatus{UsedBytes: 2500, FreeBytes: 63_400_000_000}
	})
	_, out, _ = p.runCtl(t, "status", "--data", p.data)
	if !strings.Contains(out, "\nspace for files: 63.4 GB free, 2.5 kB used\n") {
		t.Errorf("space: %s", out)
	}
}

func TestPathSelectsTheCluster(t *testing.T) {
	p := startFakePeer(t)
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(p.mnt, link); err != nil {
		t.Skip("no symlinks here: ", err)
	}
	for _, path := range []string{p.mnt + "/a.txt", link + "/a.txt", filepath.Join(p.mnt, "x", "..", "a.txt")} {
		code, out, stderr := p.runCtl(t, "where", path, "--json")
		var where admin.Where
		if err := json.Unmarshal([]byte(out), &where); err != nil || code != 0 || where.Path != "/a.txt" ||
			len(where.Extents) != 1 {
			t.Errorf("%s: %d %v %s %s", path, code, err, out, stderr)
		}
	}

	if code, _, stderr := p.runCtl(t, "where", p.mnt+"/none"); code != cli.NotFound ||
		!strings.Contains(stderr, "/none: does not exist\n") {
		t.Errorf("missing file: %d %s", code, stderr)
	}
	if code, out, _ := p.runCtl(t, "stat", "/a.txt", "--data", p.data); code != 0 ||
		!strings.HasPrefix(out, "/a.txt: file, 5 bytes") {
		t.Errorf("path of the drive: %d %s", code, out)
	}
	if code, out, _ := p.runCtl(t, "where", p.mnt+"/a.txt"); code != 0 || !strings.Contains(out, "host-a") {
		t.Errorf("names of peers: %d %s", code, out)
	}
}

func TestLayoutCommandsSetGetAndRejectBadInput(t *testing.T) {
	p := startFakePeer(t)
	if code, out, _ := p.runCtl(t, "layout", "set", p.mnt, "copies=3"); code != 0 ||
		!strings.HasPrefix(out, "copies=3,") {
		t.Errorf("%d %s", code, out)
	}
	if code, out, _ := p.runCtl(t, "layout", "get", p.mnt, "--json"); code != 0 ||
		!strings.Contains(out, `"schema":1`) {
		t.Errorf("%d %s", code, out)
	}
	if code, _, stderr := p.runCtl(t, "layout", "set", p.mnt, "wrong"); code != cli.Usage ||
		!strings.Contains(stderr, "next: ") {
		t.Errorf("%d %s", code, stderr)
	}
}

func TestTokenAdmitsOneMachineByDefault(t *testing.T) {
	p := startFakePeer(t)
	for flag, want := range map[string]string{"--ttl=1h": `"uses":1,`, "--uses=0": `"uses":0,`} {
		if _, out, _ := p.runCtl(t, "token", "create", flag, "--json", "--data", p.data); !strings.Contains(out, want) {
			t.Errorf("%s: got %s, want %s", flag, out, want)
		}
	}
}

func TestTokenCommandsCreateListAndRevoke(t *testing.T) {
	p := startFakePeer(t)
	code, out, _ := p.runCtl(t, "token", "create", "--ttl", "2d", "--uses", "3", "--data", p.data)
	if code != 0 || out != "dfs1secret1\n" {
		t.Errorf("%d %q", code, out)
	}

	code, out, _ = p.runCtl(t, "token", "list", "--data", p.data, "--json")
	if code != 0 || !strings.Contains(out, `"id":"t1"`) || strings.Contains(out, "secret") {
		t.Errorf("%d %q", code, out)
	}

	if code, _, _ := p.runCtl(t, "token", "revoke", "t1", "--data", p.data); code != 0 {
		t.Error(code)
	}
	if code, _, stderr := p.runCtl(t, "token", "revoke", "t1", "--data", p.data); code != cli.NotFound ||
		!strings.Contains(stderr, "next: dfsctl token list") {
		t.Errorf("%d %s", code, stderr)
	}

	for _, args := range [][]string{{"--ttl", "0s"}, {"--ttl", "x"}, {"--uses", "-1"}, {"--uses", "x"}} {
		if code, _, _ := p.runCtl(t,
			append([]string{"token", "create", "--data", p.data}, args...)...); code != cli.Usage {
			t.Errorf("%v: %d", args, code)
		}
	}
}

func TestWaitSucceedsTimesOutOrRejectsArguments(t *testing.T) {
	p := startFakePeer(t)
	if code, out, _ := p.runCtl(t, "wait", "healthy", "--data", p.data); code != 0 || out != "healthy\n" {
		t.Errorf("%d %q", code, out)
	}
	if code, _, _ := p.runCtl(t, "wait", "durable", p.mnt+"/a.txt", "--timeout", "10ms"); code != cli.TimedOut {
		t.Error(code)
	}
	if code, _, stderr := p.runCtl(t, "wait", "ready", "--data", t.TempDir(),
		"--timeout", "1s"); code != cli.TimedOut || !strings.Contains(stderr, "no daemon") {
		t.Errorf("%d %s", code, stderr)
	}

	for _, args := range [][]string{{"rich"}, {"durable"}, {"ready", "x"}, {}} {
		if code, _, _ := p.runCtl(t, append([]string{"wait", "--data", p.data}, args...)...); code != cli.Usage {
			t.Errorf("%v: %d", args, code)
		}
	}
}

func TestPeerListShowsRoleAndSize(t *testing.T) {
	p := startFakePeer(t)
	code, out, _ := p.runCtl(t, "peer", "list", "--data", p.data)
	if code != 0 || !strings.Contains(out, "leader") || !strings.Contains(out, "1.2 MB") {
		t.Errorf("%d %s", code, out)
	}
}

func TestStatusWithoutDaemonSaysHowToStartOne(t *testing.T) {
	p := startFakePeer(t)
	empty := t.TempDir()
	code, _, stderr := p.runCtl(t, "status", "--data", empty)
	if code != cli.NotFound || !strings.HasSuffix(stderr, "next: to join a cluster: dfsd join TOKEN --data "+empty+
		" --mount ~/dfs; to create one: dfsd up --data "+empty+" --mount ~/dfs\n") {
		t.Errorf("no peer: %d %s", code, stderr)
	}

	home, err := peerconf.DataDir()
	if err != nil {
		t.Fatal(err)
	}
	if _, _, stderr = p.runCtl(t, "status", "--data", home); !strings.HasSuffix(stderr,
		"next: to join a cluster: dfsd join TOKEN --mount ~/dfs; to create one: dfsd up --mount ~/dfs\n") {
		t.Errorf("no peer in the default directory: %s", stderr)
	}

	if err := peerconf.RememberFlags(empty, nil); err != nil {
		t.Fatal(err)
	}
	code, _, stderr = p.runCtl(t, "status", "--data", empty)
	if code != cli.NotFound || !strings.HasSuffix(stderr, "next: dfsd up --data "+empty+"\n") {
		t.Errorf("a stopped peer: %d %s", code, stderr)
	}
}

// Without --data, and without a peer in the default directory, dfsctl asks the peer that has a mount here.
func TestSingleMountSelectsTheCluster(t *testing.T) {
	p := startFakePeer(t)
	if code, out, stderr := p.runCtl(t, "status"); code != 0 || !strings.HasPrefix(out, "amber-otter is healthy\n") {
		t.Errorf("one mount: %d %s %s", code, out, stderr)
	}

	mounts := []mounttab.Mount{{Point: "/other", Data: t.TempDir()}, {Point: p.mnt, Data: p.data}}
	runStatus := func() (code int, out string) {
		var combined bytes.Buffer
		cmd := newRootCmd(&locate.Locator{ListMounts: func() ([]mounttab.Mount, error) { return mounts, nil }})
		cmd.SetOut(&combined)
		cmd.SetArgs([]string{"status"})
		code = cli.Main(t.Context(), cmd, &combined)
		return code, combined.String()
	}

	if code, out := runStatus(); code != cli.Usage || !strings.Contains(out, "/other, "+p.mnt) ||
		!strings.Contains(out, "next: dfsctl status --data "+mounts[0].Data) {
		t.Errorf("two mounts: %d %s", code, out)
	}

	t.Chdir(p.mnt)
	if code, out := runStatus(); code != 0 {
		t.Errorf("from within one: %d %s", code, out)
	}

	home, err := peerconf.DataDir()
	if err != nil || os.MkdirAll(home, 0o700) != nil || peerconf.RememberFlags(home, nil) != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	if code, out := runStatus(); code != cli.NotFound || !strings.Contains(out, home) || !strings.Contains(out, p.mnt) {
		t.Errorf("the user's peer does not run: %d %s", code, out)
	}
}

// Users mix up the two programs, and the two forms of run.
func TestAdviceNamesTheRightCommand(t *testing.T) {
	p := startFakePeer(t)
	for args, wantNext := range map[string]string{
		"up":                    "dfsd up",
		"join":                  "dfsd join",
		"doctor":                "dfsd doctor",
		"leave":                 "dfsd leave",
		"stop":                  "dfsd stop",
		"evnts":                 "dfsctl events",
		"run no-such-file-here": "dfsctl run -- no-such-file-here",
	} {
		if _, _, stderr := p.runCtl(t, strings.Fields(args)...); !strings.HasSuffix(stderr, "\nnext: "+wantNext+"\n") {
			t.Errorf("%s: %s", args, stderr)
		}
	}
	if missing := cli.UnlistedCommands(newRootCmd(&locate.Locator{})); len(missing) > 0 {
		t.Errorf("dfsd does not know that dfsctl has %v", missing)
	}
}

func TestOutputWordsZeroAndOneCorrectly(t *testing.T) {
	var out strings.Builder
	printEvents(&out, admin.Events{})
	if out.String() != "no events yet\n" {
		t.Errorf("%q", &out)
	}

	out.Reset()
	printLayoutPlan(&out, admin.LayoutPlan{Files: 1, Bytes: 1, Then: 1, Now: 2, Failures: 1, Repair: 1})
	for _, want := range []string{"\t1, 1 byte\n", "\t1 byte instead of 2", "\t1 peer may fail\n",
		"\t1 byte must be read"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in %s", want, &out)
		}
	}
}

// Unknown commands are usage errors with a next step.
func TestUnknownCommandsAreUsageErrors(t *testing.T) {
	p := startFakePeer(t)
	for _, args := range [][]string{{"snapshot", "create"}, {"peer", "label", "x"}, {"nonsense"}, {}, {"token"}} {
		code, _, stderr := p.runCtl(t, args...)
		if code != cli.Usage || !strings.Contains(stderr, "next: ") {
			t.Errorf("%v: %d %s", args, code, stderr)
		}
	}
}
