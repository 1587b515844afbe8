package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// wantConfig runs `dfsd config`, and checks its exit code and a part of its output, in which spaces count as one.
func wantConfig(t *testing.T, p *harness.Peer, code int, want string, args ...string) {
	t.Helper()
	out, got := p.Dfsd("config", args...)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		t.Fatalf("config %q: exit code %d, want %d and %q:\n%s", args, got, code, want, out)
	}
}

func TestConfigChangesRunningAndStoppedPeers(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs, Env: []string{"DFS_REPAIR_RATE=7M"}})
	p := c.Peer(2)
	py := startPython(t, p.Mount)
	daemonPID := p.Daemon()
	py.Must(t, `f = rw("f"); os.write(f, b"a")`)

	wantConfig(t, p, 0, "name peer-2 flag no-beacon")
	wantConfig(t, p, 0, `{"repair-rate":{"value":"7M","source":"variable","where":"DFS_REPAIR_RATE"}}`,
		"repair-rate", "--json")
	wantConfig(t, p, 4, "started with DFS_REPAIR_RATE", "set", "repair-rate", "1M")
	wantConfig(t, p, 4, "started with --name", "unset", "name")
	wantConfig(t, p, 4, "started with --mount", "set", "no-mount", "true")
	wantConfig(t, p, 4, "dfsctl trash keep", "set", "trash", "1d")
	wantConfig(t, p, 2, "write cache", "set", "cach", "1G")
	wantConfig(t, p, 2, "less than 1 MiB", "set", "zone", "attic", "capacity", "200")
	wantConfig(t, p, 2, "value is missing", "set", "zone", "attic", "vote")
	wantConfig(t, p, 2, `dfsd: vote: "a=b"`, "set", "vote", "a=b")
	wantConfig(t, p, 2, "dfsd config set NAME VALUE", "cache", "1G")
	wantConfig(t, p, 2, "dfsd config [NAME]", "list")
	wantConfig(t, p, 0, "repair-after = 10 minutes", "set", "repair-after=10m")
	wantConfig(t, p, 0, "7 MiB (7,340,032 bytes) per second", "set", "repair-rate", "7M")
	wantConfig(t, p, 0, "in effect already", "unset", "zone")

	if p.Daemon() != daemonPID {
		t.Fatal("the peer was reloaded")
	}

	file := filepath.Join(t.TempDir(), "linked.toml")
	must(t, os.WriteFile(file, []byte("# mine\ncache = 'much' # why\non-event = 'true old'\n"), 0o644))
	must(t, os.Symlink(file, filepath.Join(p.Data, "dfsd.toml")))
	wantConfig(t, p, 0, "on-event - default; not yet in effect: (hidden)")
	wantConfig(t, p, 0, "the next start would fail", "cache")
	wantConfig(t, p, 0, "on-event = (hidden)", "set", "cache", "20M", "when-cut-off", "read", "on-event", "true new")
	wantConfig(t, p, 0, "true new", "on-event")
	if info, err := os.Stat(file); err != nil || info.Mode() != 0o600 {
		t.Errorf("the file with the secret: %v, %v", info, err)
	}

	ctlOK(t, p, "events", "test")
	py.Want(t, `os.write(f, b"b"); os.close(f); open("f").read()`, "ab")
	py.Kill()
	ctlOK(t, p, "pin", "add", p.Path("f"))

	p.Terminate()
	wantConfig(t, p, 0, "when-cut-off = fail; source: default this applies from", "unset", "when-cut-off")
	p.Restart()

	wantConfig(t, p, 2, "in use; nothing was stored", "set", "cache", "30M", "http", c.Peer(1).Status().Self.Listen)
	wantConfig(t, p, 2, "another peer is called", "set", "name", "peer-1")
	wantConfig(t, p, 2, "needs a --zone", "set", "cache", "30M", "copy-later", "1M") // only the daemon refuses this
	wantConfig(t, p, 0, "copy-later 0 default cut-off-after")
	mustRead(t, file, []byte("# mine\ncache = \"20M\" # why\non-event = \"true new\"\n"))

	disks := []string{t.TempDir(), t.TempDir()}
	wantConfig(t, p, 0, "reloaded", "set", "disk", disks[0]+":1G", "disk", disks[1]+":1G")
	wantConfig(t, p, 0, "a restart is needed", "set", "mount", p.Mount+"-new")

	p.Terminate()
	p.Mount += "-new"
	p.Restart()
	mustRead(t, p.Path("f"), []byte("ab"))
	if self := p.Status().Self; self.Name != "peer-2" || len(self.Disks) != 3 {
		t.Errorf("%s has the disks %v", self.Name, self.Disks)
	}
}

func TestConfigChangesCachedOwnersAndACLs(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setfacl", "acl")
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{Args: longCutOffArgs}).Peer(1)
	formerOwner := shellUser{t: t, programs: programs, peer: p, id: 3000}
	mappedOwner := shellUser{t: t, programs: programs, peer: p, id: 3001}
	harness.Shell(t, p.Mount, "umask 77; echo a >own; echo b >acl; chown 3000 own; setfacl -m u:3000:r acl")
	py := startPython(t, p.Mount)
	py.Must(t, `f, g = rw("own"), rw("acl")`)

	formerOwner.run("cat own acl", 0, "a\nb")
	wantConfig(t, p, 0, "reloaded", "set", "map-user", "3001=3000", "map-user", "daemon=5000")
	wantConfig(t, p, 0, "1=5000", "map-user")
	py.Want(t, `os.fstat(f).st_uid`, "3001")
	formerOwner.run("cat own || cat acl", 1, "Permission denied")
	mappedOwner.run("cat own acl; getfacl -n acl", 0, "user:3001:r--")
}

// Status gives this advice to a peer that is cut off.
func TestConfigEnablesReadsOnCutOffPeer(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--cut-off-after", "2s"}})
	p := c.Peer(2)
	harness.Shell(t, p.Mount, "printf a >f; sync f")
	c.WaitHealthy()
	py := startPython(t, p.Mount)
	py.Must(t, `f = rw("f"); fcntl.flock(f, fcntl.LOCK_EX)`)

	c.Peer(1).Terminate()
	waitUntil(t, "the peer is cut off", func() bool { _, err := os.ReadFile(p.Path("f")); return err != nil })
	if out, _ := p.Ctl("status"); !strings.Contains(out, "does not serve now") {
		t.Error(out)
	}

	if out, code := p.Dfsd("config", "set", "when-cut-off", "read"); code == 0 || !strings.Contains(out, `"python`) {
		t.Fatalf("with a lock: exit code %d: %s", code, out)
	}

	py.Must(t, `os.closerange(f, f+1)`)
	waitUntil(t, "the kernel has released the file, and the setting is accepted", func() bool {
		out, code := p.Dfsd("config", "set", "when-cut-off", "read")
		return code == 0 && strings.Contains(out, "is not ready yet")
	})
	waitUntil(t, "it reads", func() bool { text, _ := os.ReadFile(p.Path("f")); return string(text) == "a" })
	if out, _ := p.Ctl("status"); p.Status().Self.Ready || !strings.Contains(out, "outdated files: its state is ") {
		t.Error(out)
	}
	if out, _ := p.Dfsd("doctor"); !strings.Contains(out, "it can only read") {
		t.Error(out)
	}
}

// configAsUserScript runs as root in its own mount namespace, in the user's home.
const configAsUserScript = `
mknod -m 666 fuse c 10 229; mount --bind fuse /dev/fuse
chown 65534:65534 .
export DFS_DATA="$PWD/data"
user="setpriv --reuid 65534 --regid 65534 --clear-groups env -u XDG_CONFIG_HOME HOME=$PWD"
start() {
  echo correct horse battery | $user "$(command -v dfsd)" up --data "$DFS_DATA" --unlock "$@" & # as in a unit
  until $user dfsctl wait ready --timeout 30s; do kill -0 $!; done
}
trap 'dfsd stop; wait' EXIT
start --mount mnt --listen 127.0.0.1:0 --http off --plane 127.0.0.1:0 --cut-off-after 2m
$user sh -exc 'cd mnt; exec 3>f; echo a >&3
  dfsctl pin add f 2>&1 | grep "dfsd config set cache"
  dfsd config set cache 20M when-cut-off read
  echo b >&3; dfsctl pin add f; dfsctl kv set the sidecar'
if [ -e /etc/fuse.conf ]; then
  echo '#user_allow_other' >fuse.conf; chmod 644 fuse.conf; mount --bind fuse.conf /etc/fuse.conf
  dfsd config set allow-other true 2>&1 | grep "add the line user_allow_other"
fi
mkdir tools
cat >tools/systemctl <<'END'
#!/bin/sh
echo ActiveState=active; echo "MainPID=$(cat data/up.lock)"; [ "$2" != restart ]
END
chmod 755 tools tools/systemctl
$user PATH="$PWD/tools:$PATH" sh -exc 'exec 3>>mnt/f
  dfsd service install --copy-later 1M 2>&1 | grep "runs on as before"
  dfsd service install --repair-rate 7M; echo c >&3'
dfsd config repair-rate | grep -E '7M +stored$'
DFS_ZONE=callers dfsd config set zone attic
dfsd config set unlock-file /etc/passwd 2>&1 | grep "does not open"
dfsd stop; wait
dfsd config set vote yes
test -z "$(find data -user root)"
start
$user dfsd config | grep -cE '^(zone +attic|vote +yes|cache +20M) +stored$' | grep -x 3
$user grep b mnt/f
`

func TestConfigWorksWithoutRootAndWithLockedKey(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "fusermount3", "fuse3")
	programs := installForAllUsers(t)
	cmd := exec.Command("timeout", "3m", "unshare", "--mount", "--propagation", "private",
		"sh", "-exc", configAsUserScript)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
