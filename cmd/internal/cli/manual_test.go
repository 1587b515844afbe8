package cli

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestManPageRendersWithoutWarnings(t *testing.T) {
	groff, err := exec.LookPath("groff")
	if err != nil {
		t.Skip("no groff")
	}

	verb := &cobra.Command{
		Use:   "verb PATH",
		Short: "does it",
		Long:  "verb does it.\n\n  dfsx verb ~/a-b 'c'\n\n.dots stay.",
		Run:   func(*cobra.Command, []string) {},
	}
	verb.Flags().StringP("long-flag", "l", "x", "what `WORD` means")
	root := Group(&cobra.Command{Use: "dfsx", Short: "an example", Long: "dfsx is one."}, verb)

	var page bytes.Buffer
	if err := writeManual(&page, root, "man8"); err != nil {
		t.Fatal(err)
	}

	render := exec.Command(groff, "-man", "-Tascii", "-ww", "-P-cbou")
	render.Stdin = &page
	out, err := render.CombinedOutput()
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
