package cli

import (
	"encoding/json"
	"fmt"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// devVersion is the version of commits without a tag. It sorts after the last release, and before the next one.
const devVersion = "0.13.0-dev"

// commit describes the source, as .package/commit has it: the commit's id, its time in seconds since 1970, and `git
// describe`, which is empty without a tag.
var commit string

// Version is the tag of the commit from which this program was built, without the v. For a commit without a tag it is
// devVersion, followed by the commit's time and id, so that later versions sort after earlier ones:
// 0.13.0-dev+20261224030344.6372a63.
var Version = version(commit, debug.ReadBuildInfo)

func version(commit string, build func() (*debug.BuildInfo, bool)) string {
	id, rest, _ := strings.Cut(commit, " ")
	seconds, tag, _ := strings.Cut(rest, " ")
	unixTime, err := strconv.ParseInt(seconds, 10, 64)
	commitTime := time.Unix(unixTime, 0)

	if err != nil { // a plain `go build` records the commit itself
		info, ok := build()
		if !ok {
			return devVersion
		}
		settings := map[string]string{}
		for _, s := range info.Settings {
			settings[s.Key] = s.Value
		}
		if commitTime, err = time.Parse(time.RFC3339, settings["vcs.time"]); err != nil {
			return devVersion
		}
		id = settings["vcs.revision"]
		tag = ""
	}

	if tagged, ok := strings.CutPrefix(tag, "v"); ok && !strings.Contains(tagged, "-g") {
		return tagged
	}
	return fmt.Sprintf("%s+%s.%s", devVersion, commitTime.UTC().Format("20060102150405"), id[:min(7, len(id))])
}

// VersionCommand returns the command that prints a program's version.
func VersionCommand() *cobra.Command {
	c := &cobra.Command{Use: "version", Short: "print the version", Args: cobra.NoArgs}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *asJSON {
			return json.NewEncoder(c.OutOrStdout()).Encode(map[string]any{
				"schema":  1,
				"version": Version,
				"go":      runtime.Version(),
				"os":      runtime.GOOS,
				"arch":    runtime.GOARCH,
			})
		}
		_, err := fmt.Fprint(c.OutOrStdout(), versionLine(c.Root().Name()))
		return err
	}
	return c
}

// versionLine is the output of --version.
func versionLine(program string) string {
	return fmt.Sprintf("%s %s %s %s/%s\n", program, Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
