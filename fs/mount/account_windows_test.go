package mount

import (
	"errors"
	"os/user"
	"testing"

	"dfs/net/fault"
)

func TestAccountResolvesNamesToSIDs(t *testing.T) {
	self, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"":             self.Uid,
		self.Username:  self.Uid,
		"S-1-5-32-545": "S-1-5-32-545",
		"s-1-5-32-545": "S-1-5-32-545",
	} {
		if got, err := Account(name); got != want || err != nil {
			t.Errorf("%q: %q, %v; want %q", name, got, err, want)
		}
	}

	for _, name := range []string{"no such person", "WD", "S-1-5-18)(A;;FA;;;WD"} {
		if got, err := Account(name); !errors.Is(err, fault.NotExist) || fault.NextStep(err) == "" {
			t.Errorf("%q: %q, %v", name, got, err)
		}
	}
}
