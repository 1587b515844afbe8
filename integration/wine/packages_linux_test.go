package wine

import (
	"os"
	"strings"
	"testing"
)

// TestPackageTestsPassUnderWine runs the tests of the packages in testdata/packages.txt as Windows programs.
func TestPackageTestsPassUnderWine(t *testing.T) {
	list, err := os.ReadFile("testdata/packages.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		t.Run(strings.ReplaceAll(strings.Trim(words[0], "./"), "/", "-"), func(t *testing.T) {
			args := []string{"test", "-exec", "wine", "-vet=off", "-count=1", "-timeout=1h", words[0]}
			if len(words) > 1 {
				args = append(args, "-run", words[1])
			}
			cmd := Machine.Go(args...)
			cmd.Dir = "../.."
			out, err := cmd.CombinedOutput()
			t.Logf("\n%s", out)
			if err != nil {
				t.Error(err)
			} else if len(words) > 1 && strings.Contains(string(out), "no tests to run") {
				t.Errorf("%s selects no test", words[1])
			}
		})
	}
}
