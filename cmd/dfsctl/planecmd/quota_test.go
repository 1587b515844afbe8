package planecmd

import (
	"errors"
	"testing"

	"dfs/cmd/internal/cli"
)

func TestAmountsBelowOneNameTheirCause(t *testing.T) {
	if _, err := parseLimits("keys=5,bytes=0.1"); !errors.Is(err, cli.ErrFraction) {
		t.Errorf("a limit: %v", err)
	}
	if _, err := amounts([]string{"memory=4G", "cpu=0.5"}); !errors.Is(err, cli.ErrFraction) {
		t.Errorf("a resource: %v", err)
	}
}
