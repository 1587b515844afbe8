package planecmd

import (
	"errors"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
)

func TestFractionsAreRefusedWithTheirName(t *testing.T) {
	_, err := parseLimits("keys=5,bytes=0.1")
	if !errors.Is(err, cli.ErrFraction) || !strings.Contains(err.Error(), `"bytes=0.1"`) {
		t.Errorf("a limit: %v", err)
	}
	_, err = amounts([]string{"memory=1.5G", "cpu=1.5"})
	if !errors.Is(err, cli.ErrFraction) || !strings.Contains(err.Error(), `"cpu=1.5"`) {
		t.Errorf("a resource: %v", err)
	}
}
