package integration

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/integration/harness"
	"dfs/net/porttest"
)

// badInputCase is a command that must fail, with its exit code, a part of its message, and a part of the next step that
// it names.
type badInputCase struct {
	name     string
	setup    string   // a shell script that runs first, in a mount namespace of its own; "$1" is the case's directory
	args     []string // the program and its arguments; DIR stands for that directory
	code     int
	message  string
	nextStep string
}

func (tc badInputCase) run(t *testing.T) {
	dir := t.TempDir()
	args := slices.Clone(tc.args)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "DIR", dir)
	}
	args[0] = harness.Program(args[0])
	if tc.setup != "" {
		script := "set -e\n" + tc.setup + "\nshift\nexec \"$@\""
		args = append([]string{"unshare", "--mount", "--propagation", "private", "sh", "-c", script, "sh", dir},
			args...)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "HOME="+dir)
	cmd.Cancel = func() error { return cmd.Process.Signal(unix.SIGTERM) }
	out, err := cmd.CombinedOutput()
	var exitErr *exec.ExitError
	if err != nil && !errors.As(err, &exitErr) {
		t.Fatal(err)
	}
	if ctx.Err() != nil {
		t.Fatalf("it did not end by itself; it printed %s", out)
	}

	text := string(out)
	if code := cmd.ProcessState.ExitCode(); code != tc.code {
		t.Errorf("exit code %d, want %d", code, tc.code)
	}
	message, nextStep, _ := strings.Cut(text, "\nnext: ")
	if !strings.Contains(message, tc.message) || !strings.Contains(nextStep, tc.nextStep) ||
		strings.Count(text, "\nnext: ") != 1 {
		t.Errorf("want %q and, as the next step, %q", tc.message, tc.nextStep)
	}

	if leftoverMounts := harness.Mounts(dir); len(leftoverMounts) > 0 {
		t.Errorf("mounts left: %v", leftoverMounts)
	}
	if t.Failed() {
		t.Logf("it printed\n%s", text)
	}
}

// dfsdUpArgs returns the arguments of a complete `dfsd up`, followed by more. Later flags win.
func dfsdUpArgs(more ...string) []string {
	return append([]string{"dfsd", "up", "--data", "DIR/data", "--mount", "DIR/mnt", "--listen", "127.0.0.1:0",
		"--http", "127.0.0.1:0", "--plane", "off"}, more...)
}

func dfsdJoinArgs(token string, more ...string) []string {
	args := dfsdUpArgs(more...)
	args[1] = "join"
	return append(args, token)
}

func createToken(t *testing.T, p *harness.Peer, request admin.TokenAsk) (text, id string) {
	t.Helper()
	token, err := p.Admin.CreateToken(t.Context(), request)
	if err != nil {
		t.Fatal(err)
	}
	return token.Text, token.ID
}

// A user's mistake gets one line, the documented exit code and one next step. A join that fails for a local reason does
// not use up its token.
func TestBadInputGetsExitCodeAndNextStep(t *testing.T) {
	c := harness.Start(t, 2, harness.Options{})
	otherCluster := harness.Start(t, 1, harness.Options{})
	a, b := c.Peer(1), c.Peer(2)

	validToken, _ := createToken(t, a, admin.TokenAsk{})
	usedToken, _ := createToken(t, a, admin.TokenAsk{Uses: 1})
	c.AddWith(usedToken)
	expiredToken, _ := createToken(t, a, admin.TokenAsk{TTL: time.Millisecond})
	revokedToken, revokedID := createToken(t, a, admin.TokenAsk{})
	if err := a.Admin.RevokeToken(t.Context(), revokedID); err != nil {
		t.Fatal(err)
	}
	foreignToken, _ := createToken(t, otherCluster.Peer(1), admin.TokenAsk{})
	parsed, err := identity.ParseToken(validToken)
	if err != nil {
		t.Fatal(err)
	}
	parsed.Secret[5] ^= 1
	forgedToken := parsed.Text()
	parsed.Secret[5] ^= 1
	parsed.Addrs = []string{otherCluster.Peer(1).Status().Self.Listen}
	reusedAddrToken := parsed.Text() // the address belongs to a peer of another cluster now
	parsed.Addrs = []string{porttest.Reserve(t)}
	unreachableToken := parsed.Text()

	busyAddr := a.Status().Self.Listen
	host, _, _ := net.SplitHostPort(busyAddr)
	portAdvice := "--listen " + host + ":0"
	udpListener, err := net.ListenPacket("udp", porttest.Reserve(t))
	if err != nil {
		t.Fatal(err)
	}
	defer udpListener.Close()
	var tcpListener net.Listener
	if tcpListener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	defer tcpListener.Close()
	pathFlags := func(p *harness.Peer) []string { return []string{"--data", p.Data, "--mount", p.Mount} }
	layoutSetArgs := func(text string) []string { return []string{"dfsctl", "layout", "set", a.Mount, text} }
	if err := os.WriteFile(a.Path("file"), []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}

	const noFuse = "--no-mount"
	for _, tc := range []badInputCase{
		// Tokens. The test of the limit, five failed attempts a minute, comes last.
		{"not a token", "", dfsdJoinArgs("amber"), 2, "a token begins with dfs1", "dfsctl token create"},
		{"token cut off", "", dfsdJoinArgs(validToken[:len(validToken)-3]), 2, "truncated", "dfsctl token create"},
		{"token with a wrong secret", "", dfsdJoinArgs(forgedToken), 4, "secret", "dfsctl token create"},
		{"token that was revoked", "", dfsdJoinArgs(revokedToken), 4, "does not know token", "dfsctl token create"},
		{"token that has expired", "", dfsdJoinArgs(expiredToken), 4, "expired at", "dfsctl token create"},
		{"token that is used up", "", dfsdJoinArgs(usedToken), 4, "is used up", "dfsctl token create"},
		{"token of an unreachable cluster", "", dfsdJoinArgs(unreachableToken), 1,
			"no member could be asked: " + parsed.Addrs[0] + "; a token for loopback", "dfsctl status"},
		{"token of another cluster on a joined peer", "", dfsdJoinArgs(foreignToken, pathFlags(b)...), 7,
			"and the token is of " + otherCluster.Peer(1).Status().Cluster.Name, "dfsd up --data " + b.Data},
		{"token cut off on a joined peer", "", dfsdJoinArgs(validToken[:len(validToken)-3], pathFlags(b)...), 7,
			"belongs to a member of cluster " + a.Status().Cluster.Name, "dfsd up --data " + b.Data},
		{"token with useless addresses on a joined peer", "", dfsdJoinArgs(unreachableToken, pathFlags(b)...), 1,
			"no member was found at the token's addresses: " + parsed.Addrs[0], "check that this machine reaches"},
		{"token with a reused address on a joined peer", "", dfsdJoinArgs(reusedAddrToken, pathFlags(b)...), 1,
			"it is no member that this peer knows", "check that this machine reaches"},
		{"empty token", "", []string{"dfsd", "join", "", "--data", "DIR/data", "--no-mount"}, 2, "the token is empty",
			"dfsctl token create"},

		// Ports.
		{"port in use", "", dfsdUpArgs("--listen", busyAddr), 7, "another program listens", portAdvice},
		{"port in use, at a join", "", dfsdJoinArgs(validToken, "--listen", busyAddr), 7, "another program listens",
			portAdvice},
		{"port in use for packets alone", "", dfsdJoinArgs(validToken, "--listen", udpListener.LocalAddr().String()), 7,
			"another program listens", portAdvice},
		{"port of the dashboard in use", "", dfsdUpArgs("--http", tcpListener.Addr().String()), 7,
			"another program listens", "--http 127.0.0.1:0"},
		{"address of another machine", "", dfsdUpArgs("--listen", "192.0.2.1:7777"), 2, "no address of this machine",
			"--listen :PORT"},
		{"invalid address", "", dfsdUpArgs("--listen", "nonsense"), 2, "write HOST:PORT", "dfsd up --help"},
		{"invalid port", "", dfsdUpArgs("--listen", ":70000"), 2, "write HOST:PORT", "dfsd up --help"},

		// Mount points.
		{"no mount point", "", []string{"dfsd", "up", "--data", "DIR/data"}, 2, "no mount point was given", "--mount"},
		{"mount point that is a file", "touch $1/file", dfsdUpArgs("--mount", "DIR/file"), 2,
			"is not a directory", "--mount"},
		{"mount point that cannot be made", "touch $1/file", dfsdUpArgs("--mount", "DIR/file/mnt"), 4, "cannot be made",
			"--mount"},
		{"mount point that is not empty", "mkdir $1/full; touch $1/full/file", dfsdUpArgs("--mount", "DIR/full"), 7,
			"has files in it", "--mount"},
		{"mount point that is not empty, at a join", "mkdir $1/full; touch $1/full/file",
			dfsdJoinArgs(validToken, "--mount", "DIR/full"), 7, "has files in it", "--mount"},
		{"mount point that is mounted", "mkdir $1/mnt; mount -t tmpfs none $1/mnt", dfsdUpArgs(), 7,
			"is mounted already (tmpfs", "--mount"},
		{"mount point of another peer", "", dfsdUpArgs("--mount", a.Mount), 7, "is the mount of the peer in " + a.Data,
			"--mount"},
		{"no /dev/fuse", "mount -t tmpfs none /dev", dfsdUpArgs(), 1, "there is no /dev/fuse", noFuse},
		{"no /dev/fuse, at a join", "mount -t tmpfs none /dev", dfsdJoinArgs(validToken), 1,
			"there is no /dev/fuse", noFuse},
		{"a /dev/fuse that is something else", "mount --bind /dev/null /dev/fuse", dfsdUpArgs(), 1,
			"is not the FUSE device", noFuse},

		// Data directories.
		{"data on a read-only disk", "mkdir $1/ro; mount -t tmpfs -o ro none $1/ro",
			dfsdUpArgs("--data", "DIR/ro/data"), 4, "takes no writes", "--data"},
		{"data of another user",
			"chmod 777 $1/..; mkdir -m 755 $1/root; shift; exec setpriv --reuid 65534 --clear-groups \"$@\"",
			dfsdUpArgs("--data", "DIR/root/data"), 4, "is not writable for this user", "--data"},
		{"data that is a file", "touch $1/data", dfsdUpArgs(), 2, "is not a directory", "--data"},
		{"data in the drive itself", "", dfsdUpArgs("--data", a.Path("data")), 4,
			"a drive cannot store itself", "--data"},
		{"data among other files", "mkdir $1/data; touch $1/data/letter.txt", dfsdUpArgs(), 7, "letter.txt", "empty"},
		{"data in use", "", dfsdUpArgs("--data", a.Data), 7, "runs the peer in " + a.Data + " already",
			"dfsctl status --data " + a.Data},

		// Settings and layouts.
		{"capacity", "", dfsdUpArgs("--capacity", "much"), 2, "write 512", "dfsd up --help"},
		{"copies", "", dfsdUpArgs("--copies", "17"), 2, "0 (auto) to 16", "dfsd up --help"},
		{"name", "", dfsdUpArgs("--name", "a b"), 2, "without spaces", "dfsd up --help"},
		{"invalid --when-cut-off", "", dfsdUpArgs("--when-cut-off", "cry"), 2, "wait, fail or read", "dfsd up --help"},
		{"invalid layout", "", layoutSetArgs("nonsense"), 2, "known are copies=", "dfsctl layout set --help"},
		{"layout with a repeated setting", "", layoutSetArgs("copies=1,copies=2"), 2, "each of them once",
			"dfsctl layout set --help"},
		{"layout with too many copies", "", layoutSetArgs("copies=17"), 2, "auto or 1 to 16",
			"dfsctl layout set --help"},
		{"layout with half a block", "", layoutSetArgs("unit=513"), 2, "multiple of 512", "dfsctl layout set --help"},
		{"layout with too large a unit", "", layoutSetArgs("unit=8M"), 2, "512 to 4M", "dfsctl layout set --help"},
		{"layout with an unknown policy", "", layoutSetArgs("policy=best"), 2, "least-stored",
			"dfsctl layout set --help"},
		{"layout of a file", "", []string{"dfsctl", "layout", "set", a.Path("file"), "copies=1"}, 2,
			"a layout is a directory's", "ls "},
		{"layout of a missing path", "", []string{"dfsctl", "layout", "get", a.Path("none")}, 3, "does not exist",
			"ls " + a.Mount},

		// Questions to a peer.
		{"where outside of every drive", "touch $1/file", []string{"dfsctl", "where", "DIR/file"}, 3,
			"lies in no drive", "below"},
		{"where of a missing file", "", []string{"dfsctl", "where", a.Path("none")}, 3, "does not exist",
			"ls " + a.Mount},
		{"where of a directory", "", []string{"dfsctl", "where", a.Mount}, 2, "which file", "ls " + a.Mount},
		{"no daemon", "", []string{"dfsctl", "status", "--data", "DIR/data"}, 3, "no daemon runs", "dfsd up --data"},
		{"unknown token", "", []string{"dfsctl", "token", "revoke", "zzz", "--data", a.Data}, 3, `no token "zzz"`,
			"dfsctl token list"},
		{"invalid lifetime of a token", "", []string{"dfsctl", "token", "create", "--ttl", "long", "--data", a.Data}, 2,
			"15s", "dfsctl token create --help"},
		{"unknown condition to wait for", "", []string{"dfsctl", "wait", "godot", "--data", a.Data}, 2,
			"ready, healthy or durable", "dfsctl wait --help"},
		{"wait that times out", "", []string{"dfsctl", "wait", "ready", "--timeout", "50ms", "--data", "DIR/data"}, 5,
			"no daemon runs", "dfsctl status"},
		{"unknown command", "", []string{"dfsctl", "frobnicate"}, 2, "unknown command", "dfsctl --help"},
		{"unknown flag", "", []string{"dfsctl", "status", "--frobnicate"}, 2, "unknown flag", "dfsctl status --help"},
	} {
		t.Run(tc.name, tc.run)
	}
	if n := len(a.Status().Peers); n != 3 {
		t.Errorf("%d members, want 3: a failed join succeeded", n)
	}
	// After too many wrong tokens an address must wait, and the error says so. Each of the two members counts by
	// itself.
	for range 10 {
		exec.Command(harness.Program("dfsd"), "join", forgedToken, "--data", t.TempDir(), "--no-mount", "--listen",
			"127.0.0.1:0", "--http", "off", "--plane", "off").Run()
	}
	t.Run("too many wrong tokens", badInputCase{
		args:     dfsdJoinArgs(forgedToken),
		code:     4,
		message:  "too many failed attempts",
		nextStep: "wait",
	}.run)
}

// `dfsd doctor` finds the problems that `dfsd up` would have, and changes nothing.
func TestDoctorFindsBadInput(t *testing.T) {
	c := harness.Start(t, 1, harness.Options{})
	p := c.Peer(1)
	for _, tc := range []struct{ name, setup, message, fix string }{
		{"a read-only disk", "mkdir $1/ro; mount -t tmpfs -o ro none $1/ro; ln -s ro $1/data", "takes no writes",
			"--data"},
		{"a file", "touch $1/data", "is not a directory", "--data"},
		{"other files at the mount point", "mkdir $1/mnt; touch $1/mnt/file", "has files in it", "--mount"},
		{"a file at the mount point", "touch $1/mnt", "is not a directory", "--mount"},
		{"no /dev/fuse", "mount -t tmpfs none /dev", "there is no /dev/fuse", "modprobe fuse"},
		{"a port in use", "", "address already in use", "HOST:0"},
		{"a drive", "ln -s " + p.Mount + " $1/data", "a drive cannot store itself", "--data"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			port := "127.0.0.1:0"
			if tc.name == "a port in use" {
				port = p.Status().Self.Listen
			}
			script := "set -e\n" + tc.setup + "\nexec \"$2\" doctor --data $1/data --mount $1/mnt --listen " + port +
				" --http off --plane off"
			out, err := exec.Command("unshare", "--mount", "--propagation", "private", "sh", "-c", script, "sh", dir,
				harness.Program("dfsd")).CombinedOutput()
			var exitErr *exec.ExitError
			if !errors.As(err, &exitErr) || exitErr.ExitCode() != 6 {
				t.Errorf("%v, want exit code 6", err)
			}
			_, rest, found := strings.Cut(string(out), tc.message) // mounts of other peers may be reported too
			_, fix, _ := strings.Cut(rest, "fix:")
			fix, _, _ = strings.Cut(fix, "\n")
			if !found || !strings.Contains(fix, tc.fix) {
				t.Errorf("want %q and the fix %q in\n%s", tc.message, tc.fix, out)
			}
		})
	}
}

// A missing mount point is created, even behind a symbolic link. After the unmount it is an empty directory.
func TestMountPointIsCreated(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "real"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("real", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}

	data, mnt := filepath.Join(dir, "data"), filepath.Join(dir, "link", "new", "mnt")
	cmd := exec.Command(harness.Program("dfsd"), "up", "--data", data, "--mount", mnt, "--listen", "127.0.0.1:0",
		"--http", "off", "--plane", "off")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, m := range harness.Mounts(dir) {
			unix.Unmount(m, unix.MNT_DETACH)
		}
	})
	defer cmd.Process.Kill()

	if err := admin.NewClient(data).Wait(t.Context(), admin.WaitReady, "", time.Minute); err != nil {
		if out, err := exec.Command(harness.Program("dfsctl"), "wait", "ready", "--data",
			data).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}

	if err := os.WriteFile(filepath.Join(mnt, "file"), []byte("x"), 0o644); err != nil {
		t.Error(err)
	}
	if out, err := exec.Command(harness.Program("dfsctl"), "where",
		filepath.Join(mnt, "file")).CombinedOutput(); err != nil {
		t.Errorf("where, by the linked path: %v: %s", err, out)
	}

	cmd.Process.Signal(unix.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	if leftoverMounts := harness.Mounts(dir); len(leftoverMounts) > 0 {
		t.Errorf("still mounted: %v", leftoverMounts)
	}
	if entries, err := os.ReadDir(mnt); err != nil || len(entries) > 0 {
		t.Errorf("%v, %v", entries, err)
	}
}

// A layout with more copies than peers is accepted with a note. The status is degraded, by its text and its exit code.
// The files can be used.
func TestMoreCopiesThanPeersIsAcceptedAsDegraded(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	p := c.Peer(1)
	if err := os.Mkdir(p.Path("dir"), 0o755); err != nil {
		t.Fatal(err)
	}

	out, code := p.Ctl("layout", "set", p.Path("dir"), "copies=9")
	if code != 0 || !strings.HasPrefix(out, "copies=9,") ||
		!strings.Contains(out, "note: 2 peers can hold 2 of 9 copies") {
		t.Errorf("exit code %d: %s", code, out)
	}
	var layout admin.Layout
	if code := p.CtlJSON(&layout, "layout", "get", p.Path("dir")); code != 0 || layout.Copies != 9 ||
		layout.Note == "" {
		t.Errorf("exit code %d: %+v", code, layout)
	}

	data := seededBytes(9, 100_000)
	if err := os.WriteFile(p.Path("dir", "file"), data, 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(c.Peer(2).Path("dir", "file")); err != nil || string(got) != string(data) {
		t.Errorf("%d of %d bytes, %v", len(got), len(data), err)
	}

	if out, code := p.Ctl("status"); code != 6 ||
		!strings.Contains(out, "is degraded: 1 extent is under-replicated") {
		t.Errorf("exit code %d: %s", code, out)
	}
	var where admin.Where
	if code := p.CtlJSON(&where, "where", p.Path("dir", "file")); code != 0 || len(where.Extents) != 1 ||
		len(where.Extents[0].Replicas) != 2 {
		t.Errorf("exit code %d: %+v", code, where)
	}

	if out, code := p.Ctl("layout", "set", p.Path("dir"), "copies=auto"); code != 0 || strings.Contains(out, "note") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

// A name consists of up to 255 bytes, anything but / and NUL. It is the same on every mount and for dfsctl.
func TestOddFileNamesWorkOnEveryMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	p, q := c.Peer(1), c.Peer(2)
	for _, name := range []string{
		strings.Repeat("a", 255), strings.Repeat("é", 127) + "a", "a\nb", "\n", "\xff\xfe\x80 no UTF-8", "\xed\xa0\x80",
		"\x01\x1b[31mred",
		" ", "\\", `"quoted"`, "...", "-rf", ":*?<>|", "\u202eabc", "e\u0301",
	} {
		path := p.Path(name)
		if err := os.WriteFile(path, []byte(name), 0o644); err != nil {
			t.Errorf("%q: %v", name, err)
			continue
		}
		if got, err := os.ReadFile(q.Path(name)); err != nil || string(got) != name {
			t.Errorf("%q elsewhere: %q, %v", name, got, err)
		}

		entries, err := os.ReadDir(q.Mount)
		if err != nil || len(entries) != 1 || entries[0].Name() != name {
			t.Errorf("%q is listed as %q, %v", name, entries, err)
		}

		var st admin.FileStat
		if code := p.CtlJSON(&st, "stat", path); code != 0 || st.Size != int64(len(name)) {
			t.Errorf("stat of %q: exit code %d, %+v", name, code, st)
		} else if got := string(st.Name); st.Path != "/"+name && got != "/"+name {
			t.Errorf("stat of %q names %q, %q", name, st.Path, got)
		}
		if out, code := p.Ctl("where", path); code != 0 || strings.Count(out, "\n") != 3 ||
			strings.ContainsRune(out, 0x1b) {
			t.Errorf("where of %q: exit code %d, %q", name, code, out)
		}

		for i, err := range []error{
			os.Rename(path, p.Path("x")), os.Rename(p.Path("x"), path), os.Remove(q.Path(name)),
			os.Mkdir(path, 0o755), os.Remove(path), os.Symlink("x", path), os.Remove(q.Path(name)),
		} {
			if err != nil {
				t.Errorf("%q, step %d: %v", name, i, err)
			}
		}
	}

	tooLong := p.Path(strings.Repeat("a", 256))
	if err := os.WriteFile(p.Path("file"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for call, err := range map[string]error{
		"create":  os.WriteFile(tooLong, nil, 0o644),
		"mkdir":   os.Mkdir(tooLong, 0o755),
		"symlink": os.Symlink("x", tooLong),
		"link":    os.Link(p.Path("file"), tooLong),
		"rename":  os.Rename(p.Path("file"), tooLong),
		"mknod":   unix.Mknod(tooLong, unix.S_IFIFO|0o644, 0),
		"stat":    unix.Stat(tooLong, new(unix.Stat_t)),
		"unlink":  unix.Unlink(tooLong),
		"rmdir":   unix.Rmdir(tooLong),
	} {
		if !errors.Is(err, unix.ENAMETOOLONG) {
			t.Errorf("%s of 256 bytes: %v, want ENAMETOOLONG", call, err)
		}
	}

	if out, code := p.Ctl("stat", "/"+strings.Repeat("a", 256)); code != 3 && code != 2 {
		t.Errorf("dfsctl stat of 256 bytes: exit code %d, %s", code, out)
	}
}
