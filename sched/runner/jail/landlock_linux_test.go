package jail

import (
	"testing"

	"github.com/landlock-lsm/go-landlock/landlock"
)

// An old kernel, such as that of Ubuntu 22.04, has the first version of Landlock, which is better than none. Each
// version restricts all that it can, and is asked for no more.
func TestRulesetUsesAllRightsOfEachLandlockVersion(t *testing.T) {
	for i, c := range []landlock.Config{landlock.V1, landlock.V2, landlock.V3, landlock.V4, landlock.V5, landlock.V6} {
		want := rulesetAttr{files: uint64(c.HandledAccessFS), scoped: uint64(c.Scoped)}
		if got := rulesetAttrFor(i + 1); got != want {
			t.Errorf("version %d restricts %+v, want %+v", i+1, got, want)
		}
	}
}
