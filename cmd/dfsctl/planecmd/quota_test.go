package planecmd

import (
	"errors"
	"strings"
	"testing"

	"dfs/cmd/internal/cli/human"
)

func TestFractionsAreRefusedWithTheirName(t *testing.T) {
	_, err := parseLimits("keys=5,bytes=0.1")
	if !errors.Is(err, human.ErrFraction) || !strings.Contains(err.Error(), `"bytes=0.1"`) {
		t.Errorf("a limit: %v", err)
	}
	_, err = parseAmounts([]string{"memory=1.5G", "cpu=1.5"})
	if !errors.Is(err, human.ErrFraction) || !strings.Contains(err.Error(), `"cpu=1.5"`) {
		t.Errorf("a resource: %v", err)
	}
}

func TestNumbersAcceptThousandsSeparators(t *testing.T) {
	limits, err := parseLimits("tasks=1,000/1 month, Keys=50,000")
	if err != nil || limits["tasks"].Most != 1000 || limits["tasks"].Within.Hours() != 720 ||
		limits["keys"].Most != 50000 {
		t.Error(limits, err)
	}
	if claims, err := parseClaims("seats=2,000,3d=1"); err != nil || claims["seats"] != 2000 || claims["3d"] != 1 {
		t.Error(claims, err)
	}
}
