package peerconf

import (
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// setCache refuses a size below 1 MiB, because its unit was probably forgotten.
func setCache(c *Config, s string) (err error) {
	if human.IsOff(s) {
		s = "0"
	}
	c.Cache, err = human.ParseSize(s)
	if err == nil && c.Cache > 0 && c.Cache < 1<<20 {
		return cli.Hint(fault.New("size", fault.Invalid, "%d bytes are less than 1 MiB", c.Cache),
			"give it a unit, such as 20G, or 0 for no cache")
	}
	return err
}
