package cli

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// dfsd accepts the example file with all settings enabled, and the result equals the defaults.
func TestExampleSettings(t *testing.T) {
	text := regexp.MustCompile(`(?m)^#([a-z-]+ =)`).ReplaceAllString(exampleSettings(), "$1")
	// The name has no fixed default that the file could show.
	text = strings.Replace(text, `name = ""`, `name = "host"`, 1)
	text = strings.Replace(text, `capacity = ""`, `capacity = "1G"`, 1)
	data, f := t.TempDir(), pflag.NewFlagSet("up", pflag.ContinueOnError)
	t.Setenv("HOME", t.TempDir())
	Flags(f)
	none := func(string) (string, bool) { return "", false }
	want, _, err := Resolve(data, f, none)
	if err == nil {
		err = os.WriteFile(filepath.Join(data, "dfsd.toml"), []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := Resolve(data, f, none)
	want.Name, want.Capacity, want.AllowOther = "host", got.Capacity, false
	if err != nil || got != want {
		t.Errorf("%v\n%+v\n%+v\n%s", err, got, want, text)
	}
	if n := strings.Count(text, " = "); n != len(settings) {
		t.Errorf("%d of %d settings", n, len(settings))
	}
}

func TestManPage(t *testing.T) {
	man, err := exec.LookPath("groff")
	if err != nil {
		t.Skip("no groff")
	}
	verb := &cobra.Command{Use: "verb PATH", Short: "does it",
		Long: "verb does it.\n\n  dfsx verb ~/a-b 'c'\n\n.dots stay.",
		Run:  func(*cobra.Command, []string) {}}
	verb.Flags().StringP("long-flag", "l", "x", "what `WORD` means")
	root := Group(&cobra.Command{Use: "dfsx", Short: "an example", Long: "dfsx is one."}, verb)
	var page bytes.Buffer
	if err := writeManual(&page, root, "man8"); err != nil {
		t.Fatal(err)
	}
	show := exec.Command(man, "-man", "-Tascii", "-ww", "-P-cbou")
	show.Stdin = &page
	out, err := show.CombinedOutput()
	if err != nil || strings.Contains(string(out), "warning") {
		t.Fatalf("groff: %v\n%s", err, out)
	}
	for _, part := range []string{"DFSX(8)", "dfsx - an example", "dfsx verb ~/a-b 'c'", ".dots stay.",
		"-l, --long-flag WORD", "conflict", "share/doc/dfs/README.md"} {
		if !strings.Contains(string(out), part) {
			t.Errorf("no %q in\n%s", part, out)
		}
	}
}
