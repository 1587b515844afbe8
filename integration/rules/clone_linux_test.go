package rules

import (
	"os"
	"os/exec"
	"regexp"
	"testing"
)

// cloneAndStamp clones a repository with the script that names the version, as git does on Windows, and runs it.
const cloneAndStamp = `set -e
mkdir -p origin/.package
cp "$0/.gitattributes" origin
cp "$0/.package/stamp" "$0/.package/commit" origin/.package
git -C origin init -q
git -C origin add .
git -C origin -c user.name=Ann -c user.email=ann@example.com commit -qm first
git clone -q -c core.autocrlf=true origin 'my clone'
git -C origin rev-parse HEAD
'my clone/.package/stamp'`

func TestStampWorksInCloneWithSpaceAndCRLF(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("no git")
	}
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}

	c := exec.Command("sh", "-c", cloneAndStamp, root)
	c.Dir = t.TempDir()
	c.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.Dir, "GIT_CONFIG_NOSYSTEM=1"}
	out, err := c.CombinedOutput()

	commits := regexp.MustCompile(`(?m)^[0-9a-f]{40}`).FindAllString(string(out), -1)
	if err != nil || len(commits) != 2 || commits[0] != commits[1] {
		t.Errorf("%s: %v", out, err)
	}
}
