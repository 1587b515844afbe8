package cli

import (
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// outputOfHelpExample runs a small program that uses every feature of help.
func outputOfHelpExample(t *testing.T, args ...string) string {
	t.Helper()
	send := &cobra.Command{
		Use:         "send FILE",
		Short:       "send a file",
		Long:        "Send a file\nto a peer.\n\nThe states are:\n  sent    it has\n  queued  it has not",
		Example:     "  dfsx send a.txt",
		Annotations: Topics([]Topic{{Name: "retries", Title: "failed sends", Text: "A send is tried twice."}}),
		Run:         func(*cobra.Command, []string) {},
	}
	send.Flags().String("to", "all", "receiver")
	send.Flags().Bool("quick", false, "skip checks")
	send.Flags().BoolP("all", "a", false, "hidden files too")
	send.Flags().Bool("foreign", false, "for another system")
	GroupFlags(send.Flags(), []FlagGroup{{"Transfer", "to quick"}})
	ListFlagsOnlyOn(runtime.GOOS, send.Flags(), "quick")
	ListFlagsOnlyOn("plan9", send.Flags(), "foreign")

	var out strings.Builder
	root := Group(&cobra.Command{Use: "dfsx", Short: "an example"}, send)
	root.SetOut(&out)
	root.SetArgs(args)
	if code := Main(t.Context(), root, io.Discard); code != OK {
		t.Fatalf("%v: exit code %d", args, code)
	}
	return out.String()
}

func TestHelpBeginsWithSummaryUsageAndExamples(t *testing.T) {
	const want = `Send a file to a peer.

Usage:
  dfsx send FILE [flags]

Examples:
  dfsx send a.txt

The states are:
  sent    it has
  queued  it has not

Transfer:
      --to string  receiver (default: all)
      --quick      skip checks

Other flags:
  -a, --all        hidden files too

More help:
  dfsx help retries  failed sends
`
	for _, args := range [][]string{{"send", "--help"}, {"help", "send"}} {
		if got := outputOfHelpExample(t, args...); got != want {
			t.Errorf("%v prints\n%s\nwant\n%s", args, got, want)
		}
	}
}

func TestHelpPrintsTopic(t *testing.T) {
	if got, want := outputOfHelpExample(t, "help", "retries"), "A send is tried twice.\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestManualHasTopicsAndFlagsOfOtherSystems(t *testing.T) {
	for _, format := range []string{"json", "man1"} {
		got := outputOfHelpExample(t, ManualName, "--as", format)
		for _, want := range []string{"A send is tried twice.", "for another system"} {
			if !strings.Contains(got, want) {
				t.Errorf("%s lacks %q:\n%s", format, want, got)
			}
		}
	}
}
