package testenv

import (
	"os/exec"
	"testing"
)

// The tools of util-linux are the reference, in each environment in which the tests run.
func TestHostCapabilitiesAgreeWithUtilLinux(t *testing.T) {
	for ability, command := range map[HostCapability][]string{
		OtherUsers:     {"setpriv", "--reuid", "65534", "--regid", "65534", "--groups", "65534", "true"},
		Mounts:         {"unshare", "--mount", "true"},
		Networks:       {"unshare", "--net", "true"},
		UserNamespaces: {"unshare", "--map-root-user", "--mount", "true"},
	} {
		if _, err := exec.LookPath(command[0]); err != nil {
			t.Skip(command[0], "is missing: apt-get install util-linux")
		}
		out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
		if Has(ability) != (err == nil) {
			t.Errorf("%s: the attempt gives %v, but %v gives %v: %s", ability, tryOnce(ability), command, err, out)
		}
	}
}
