package integration

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// rootlessMountScript runs as a user without privileges, in a mount namespace where all users may open /dev/fuse,
// as in distributions. $1 is the user's directory, and $2 the directory of the programs.
const rootlessMountScript = `set -e
mknod -m 666 "$1/fuse" c 10 229
mount --bind "$1/fuse" /dev/fuse
cd "$1"
exec setpriv --reuid 65534 --regid 65534 --clear-groups env HOME="$1" sh -c '
set -e
start() {
  "$1/dfsd" up --data data --mount "$PWD/mnt" --listen 127.0.0.1:0 --http off --plane off >>log 2>&1 7<&- &
  up=$!
  until "$1/dfsctl" wait ready --timeout 30s --data data 2>/dev/null; do kill -0 $up; done
}
mkdir mnt
if unshare --user --mount true; then
  start "$1"
  while [ ! -e done ]; do true >>mnt/busy || true; done 2>/dev/null &
  until "$1/dfsctl" events --data data 2>/dev/null | grep -q "mount ended"; do
    head -c 500 /dev/urandom >data/journal/journal.00000009 # so the mount must end
    "$1/dfsd" reload --data data >>log 2>&1 || "$1/dfsctl" wait ready --data data >>log
  done
  : >done; wait $!
  "$1/dfsd" stop --data data >>log 2>&1
  wait $up
  rmdir mnt; mkdir mnt; rm -r data
fi
exec 7<mnt # leads below the mount, as the path may for a moment of a restart
start "$1"
echo kept > mnt/file
mkdir mnt/dir
mv mnt/file mnt/dir/moved
stat -c "owner %u:%g" mnt/dir/moved
cat mnt/dir/moved
first=$(cat data/serve.lock)
kill -KILL "$first"
while [ "$(cat data/serve.lock)" = "$first" ]; do kill -0 $up; done
until cat mnt/dir/moved 2>/dev/null; do kill -0 $up; done
echo saved > /proc/self/fd/7/early
kill -KILL $up # only then the mount is replaced
wait $up 2>>log || true
flock data/serve.lock true
start "$1" >>log
"$1/dfsctl" events --data data | grep "files hidden.*mv $PWD/mnt $PWD/mnt.saved.*early" >>log
"$1/dfsd" reload --data data >>log 2>&1
: > /proc/self/fd/7/late
until "$1/dfsctl" status --data data >status || ! grep -q "is unavailable" status; do kill -0 $up; done
cat status >>log
grep -q "is degraded.*mv $PWD/mnt $PWD/mnt.saved" status
grep -q '"early"' status
grep -q '"late"' status
"$1/dfsd" stop --data data >>log 2>&1
wait $up
mv mnt mnt.saved
start "$1" >>log
"$1/dfsctl" wait healthy --data data >>log 2>&1
cat mnt.saved/early
kill -TERM $up
wait $up
echo "ended $?"
grep -c " $PWD/mnt " /proc/mounts || true
' sh "$2"
`

// A user without privileges mounts through fusermount3 and owns the new files. After a crash the mount returns, and a
// stop unmounts it. With user namespaces, no program can write below a mount that is being replaced.
//
// Status and an event name the files that programs wrote below the mount, also after a reload, and their advice
// works.
func TestUnprivilegedUserMountsThroughFusermount(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	testenv.Need(t, testenv.Mounts, testenv.OtherUsers)
	harness.NeedProgram(t, "fusermount3", "fuse3")

	home, programs := t.TempDir(), t.TempDir()
	for _, dir := range []string{home, programs, filepath.Dir(home), filepath.Dir(programs)} {
		if err := os.Chmod(dir, 0o777); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"dfsd", "dfsctl", "dfsplane"} {
		b, err := os.ReadFile(harness.Program(name))
		if err == nil {
			err = os.WriteFile(filepath.Join(programs, name), b, 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "unshare", "--mount", "--propagation", "private", "sh", "-c",
		rootlessMountScript, "sh", home, programs).CombinedOutput()
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(home, "log"))
		t.Fatalf("%v\n%s\n%s", err, out, log)
	}

	if got, want := strings.TrimSpace(string(out)),
		"owner 65534:65534\nkept\nkept\nsaved\nended 0\n0"; !strings.HasSuffix(got, want) {
		t.Fatalf("got %q, want it to end in %q", got, want)
	}
}
