package harness

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// ConfigureSamba writes dir/smb.conf, which ends with the given lines, and returns its path. That Samba listens on
// loopback, keeps its state in dir, and knows one user, whose password is "secret".
func ConfigureSamba(t testing.TB, dir, user, lines string) string {
	t.Helper()
	config := filepath.Join(dir, "smb.conf")
	global := "[global]\nlog file = " + dir + "/log\nload printers = no\ndisable spoolss = yes\n" +
		"interfaces = 127.0.0.1\nbind interfaces only = yes\n"
	for _, kind := range []string{"private dir", "lock directory", "state directory", "cache directory",
		"pid directory", "ncalrpc dir"} {
		subdir := filepath.Join(dir, strings.Fields(kind)[0])
		if err := os.Mkdir(subdir, 0o755); err != nil {
			t.Fatal(err)
		}
		global += kind + " = " + subdir + "\n"
	}

	if err := os.WriteFile(config, []byte(global+lines), 0o644); err != nil {
		t.Fatal(err)
	}
	Shell(t, dir, `printf 'secret\nsecret\n' | smbpasswd -c "$0" -s -a "$1"`, config, user)
	return config
}
