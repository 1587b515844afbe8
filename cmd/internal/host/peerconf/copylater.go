package peerconf

import (
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// copyLaterMin is the lowest rate. A lower one has probably lost its unit.
const copyLaterMin = 64 << 10

func setCopyLater(c *Config, s string) (err error) {
	if human.IsOff(s) {
		s = "0"
	}
	c.CopyLater, err = human.ParseRate(s)
	maybeBits := strings.HasSuffix(strings.TrimSpace(s), "b")
	if maybeBits || err != nil || (c.CopyLater != 0 && c.CopyLater < copyLaterMin) {
		return fault.New("rate", fault.Invalid, "%q: write off, or 64K or more bytes per second; 1M suits 10 Mbit/s", s)
	}
	return nil
}

func (c *Config) checkCopyLater() error {
	if c.CopyLater > 0 && c.NoStore {
		return cli.Hint(fault.New("copy-later", fault.Invalid, "a peer with --no-store gets no copies"),
			"add --no-store=false, or --copy-later 0")
	}
	return nil
}
