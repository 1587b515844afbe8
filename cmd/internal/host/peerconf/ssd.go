package peerconf

import (
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"dfs/blockstore/disks"
	"dfs/net/fault"
)

// setSSD checks only the spelling, because the peer must start while a disk is away.
func setSSD(c *Config, list string) error {
	c.SSD = ""
	switch list {
	case "auto":
		return nil
	case "off":
		c.SSD = list
		return nil
	}

	var dirs []string
	for text := range strings.SplitSeq(list, ",") {
		dir, err := ExpandHome(strings.TrimSpace(text))
		if err != nil {
			return err
		}
		if !filepath.IsAbs(dir) || strings.ContainsFunc(dir, unicode.IsControl) {
			return fault.New("ssd", fault.Invalid, "%q: absolute paths with commas between them, auto or off", text)
		}
		dirs = append(dirs, filepath.Clean(dir))
	}
	c.SSD = strings.Join(dirs, ",")
	return nil
}

// SSDSetting returns which disks are preferred for small extents.
func (c *Config) SSDSetting() disks.SSDSetting {
	if c.SSD == "" || c.SSD == "off" {
		return disks.SSDSetting{Off: c.SSD == "off"}
	}
	return disks.SSDSetting{Dirs: strings.Split(c.SSD, ",")}
}

// ssdWarnings names the directories of the setting that have no disk of this peer.
func (c *Config) ssdWarnings() (warnings []string) {
	for _, dir := range c.SSDSetting().Dirs {
		paths, _ := c.furtherDiskPaths()                       // the start reports a damaged list
		paths = append(paths, c.Data, NearestExisting(c.Data)) // a new peer has no data directory yet
		if !slices.ContainsFunc(paths, disks.SSDSetting{Dirs: []string{dir}}.Covers) {
			warnings = append(warnings, "--ssd: "+dir+" has no disk of this peer; name a directory that "+
				"dfsctl disk list shows")
		}
	}
	return warnings
}
