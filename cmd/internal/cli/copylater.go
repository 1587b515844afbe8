package cli

import "dfs/net/fault"

// copyLaterMin is the lowest rate. A lower one has probably lost its unit.
const copyLaterMin = 64 << 10

func setCopyLater(c *Config, s string) (err error) {
	if c.CopyLater, err = ParseSize(s); err == nil && c.CopyLater != 0 && c.CopyLater < copyLaterMin {
		return fault.New("rate", fault.Invalid, "%q: 64K or more bytes per second, or 0 for copies at once", s)
	}
	return err
}

func (c *Config) checkCopyLater() error {
	if c.CopyLater > 0 && c.NoStore {
		return Hint(fault.New("copy-later", fault.Invalid, "a peer with --no-store gets no copies"),
			"add --no-store=false, or --copy-later 0")
	}
	return nil
}
