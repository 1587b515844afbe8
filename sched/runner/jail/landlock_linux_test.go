package jail

import (
	"testing"

	"github.com/landlock-lsm/go-landlock/landlock"
	"golang.org/x/sys/unix"
)

// An old kernel, such as that of Ubuntu 22.04, has the first version of Landlock, which is better than none.
func TestTheFirstLandlockIsUsed(t *testing.T) {
	if landlockABI() == 0 {
		t.Skip("no Landlock in this kernel")
	}
	for abi, used := range map[int]bool{1: true, 2: false} { // version 1 cannot do what a rule for version 2 asks
		spec := Spec{View: View{Binds: []Bind{{Inside: t.TempDir(), Writable: true}}}}
		fd, _, err := landlock.V1.BestEffort().NewRulesetFD(spec.fileRules(abi)...)
		if fd >= 0 != used || err == nil != used {
			t.Errorf("with a rule for version %d: %d, %v", abi, fd, err)
		}
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}
