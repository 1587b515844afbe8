//go:build linux

package fuse

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"dfs/fs/mount/mounttest"
	"dfs/net/testenv"
)

// runAsUserScript runs the test program $0 as nobody, who may open /dev/fuse. $1 is the type of the file system at
// /sys/fs/fuse/connections, and $2 selects the tests. It needs a mount namespace of its own.
const runAsUserScript = `exec <"$0"
mount -t tmpfs none /tmp
cd /tmp
cat >test
chmod 755 test
mknod -m 666 fuse c 10 229
mount --bind fuse /dev/fuse
mount -t tmpfs none /sys/fs/fuse/connections
mount -t "$1" none /sys/fs/fuse/connections
exec setpriv --reuid 65534 --regid 65534 --clear-groups env TMPDIR=/tmp /tmp/test -test.v -test.run "$2"`

// An unprivileged user unmounts by other means than root. So root repeats the unmount tests as such a user, and
// some tests of the expiry of long names.
func TestUnmountTestsPassAsUnprivilegedUser(t *testing.T) {
	testenv.NeedAll(t, "it repeats other tests")
	mounttest.NeedFUSE(t)
	testenv.Need(t, testenv.Mounts, testenv.OtherUsers)
	if _, err := exec.LookPath("fusermount3"); err != nil {
		t.Skip("needs fusermount3")
	}

	for controlFSType, tests := range map[string][]string{
		"fusectl": {
			"TestDeadMountIsDetectedAndReplaced",
			"TestUnmountSucceedsDespiteOpenFile",
			"TestMountEndsWhileALockIsAwaited",
			"TestNamesExpireWhenTheConnectionEnds",
			"TestListingsExpireWhenTheConnectionEnds",
			"TestDisconnectedMountStaysInPlace",
			"TestKilledDaemonExitsDespiteKernelDeadlock",
			"TestConflictPrunesALongName",
			"TestConflictExpiresALongNameInUse",
			"TestOpenFileLosesItsLongName",
		},
		"tmpfs": { // no connection can be aborted
			"TestUnmountSucceedsDespiteOpenFile",
			"TestListingsExpireWhenTheConnectionEnds",
		},
	} {
		t.Run(controlFSType, func(t *testing.T) {
			out, err := exec.Command("unshare", "--mount", "--propagation", "private", "sh", "-ec", runAsUserScript,
				os.Args[0], controlFSType, "^("+strings.Join(tests, "|")+")$").CombinedOutput()
			if err != nil || !strings.Contains(string(out), "--- PASS: TestUnmountSucceedsDespiteOpenFile") ||
				strings.Count(string(out), "\n--- ") != len(tests) {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
