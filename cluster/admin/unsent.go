package admin

import (
	"context"
	"fmt"
	"strings"
)

// UnsentFiles lists the files whose newest version may be on one machine only.
type UnsentFiles struct {
	Paths  []string `json:"paths"` // the first ones
	Files  int      `json:"files"`
	Unsure bool     `json:"unsure"` // there may be others
	Open   []string `json:"open"`   // files whose last writes are only in memory, so that a stop loses them
}

// Describe returns lines for people, with at most limit of the Paths.
func (u UnsentFiles) Describe(limit int) string {
	var lines []string
	list := func(head string, paths []string) {
		if len(paths) > 0 {
			lines = append(lines, head)
		}
		for _, path := range paths {
			lines = append(lines, fmt.Sprintf("  %q", path))
		}
	}

	shown := min(limit, len(u.Paths))
	list("The newest version of these files may be only on this machine:", u.Paths[:shown])
	if u.Files > shown {
		lines = append(lines, fmt.Sprintf("  and %d more", u.Files-shown))
	}
	list("The last writes to these files cannot be kept. First save them elsewhere, from their programs:", u.Open)
	if u.Unsure {
		lines = append(lines, "This machine may have unsent files that cannot be named now.")
	}

	if len(lines) == 0 {
		return "This machine has no unsent files, but it may have the only copy of other files."
	}
	return strings.Join(lines, "\n")
}

// UnsentHandler reports changes that only this peer has.
type UnsentHandler interface {
	// UnsentFiles names the files that would stay behind in an old drive. It needs no other peer.
	UnsentFiles(ctx context.Context) (UnsentFiles, error)
}

var unsentVerb = registerVerb(verbSpec[UnsentHandler, UnsentFiles]{
	name:   "unsent",
	answer: withoutArgs(UnsentHandler.UnsentFiles),
})

// UnsentFiles asks the daemon. The result is Unsure if that does not run, or cannot tell.
func (c *Client) UnsentFiles(ctx context.Context) UnsentFiles {
	u, err := unsentVerb.call(ctx, c, verbArgs{})
	if err != nil {
		return UnsentFiles{Unsure: true}
	}
	return u
}
