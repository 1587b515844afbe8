package harness

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// CachedDir returns a directory that outlives the test, in dfs-test below the user's cache directory. If there is none
// for this name and recipe, build fills a new one. The recipe is any text on which the content depends.
func CachedDir(t testing.TB, name, recipe string, build func(dir string)) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Skip(err)
	}

	dir := filepath.Join(cache, "dfs-test", fmt.Sprintf("%s-%.4x", name, sha256.Sum256([]byte(recipe))))
	if _, err := os.Stat(dir); err == nil {
		return dir
	}

	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	staging, err := os.MkdirTemp(filepath.Dir(dir), "making-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(staging)

	t.Logf("building %s, once", dir)
	build(staging)
	if err := os.Rename(staging, dir); err != nil && !os.IsExist(err) { // another run may have been faster
		t.Fatal(err)
	}
	return dir
}

// DebianMirror returns the address from which this machine gets an archive of Debian. label is "Debian" or
// "Debian-Security". Machines with another system get Debian's own address.
func DebianMirror(label string) string {
	out, _ := exec.Command("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: "+label).Output()
	first, _, _ := strings.Cut(string(out), "\n")
	if !strings.HasPrefix(first, "http") { // debootstrap cannot read apt's lists of mirrors
		first = ""
	}
	return cmp.Or(first, "http://deb.debian.org/"+strings.ToLower(label))
}

// DebianRoot returns the root of a small Debian 12 with these packages. It is cached, so callers must not change it.
func DebianRoot(t testing.TB, packages ...string) string {
	t.Helper()
	include := "--include=" + strings.Join(packages, ",")
	return CachedDir(t, "bookworm", include, func(dir string) {
		out, err := exec.Command(NeedProgram(t, "debootstrap", "debootstrap"), "--variant=minbase", include, "bookworm",
			dir, DebianMirror("Debian")).CombinedOutput()
		if err != nil {
			t.Fatalf("debootstrap: %v\n%s", err, out)
		}
	})
}

// Shell runs lines of shell in dir and returns their output. The arguments are $0, $1 and so on.
func Shell(t testing.TB, dir, lines string, args ...string) string {
	t.Helper()
	cmd := exec.Command("sh", append([]string{"-ec", lines}, args...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", lines, err, out)
	}
	return string(out)
}
