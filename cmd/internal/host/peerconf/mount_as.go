package peerconf

import (
	"runtime"

	"dfs/cmd/internal/cli"
	"dfs/fs/mount"
	"dfs/net/fault"
)

func setMountAs(c *Config, s string) error {
	person, err := mount.ParsePerson(s)
	c.MountAs = ""
	if person == nil && !mount.IsPersonName(s) {
		return err
	}
	if runtime.GOOS != "windows" {
		return cli.Hint(fault.New("person", fault.Invalid, "this setting is only for Windows"), "--mount-as off")
	}
	c.MountAs = s
	return nil
}

// RightsOnWindows tells people whose rights the drive letter has. It returns "" if nothing is mounted.
func (c *Config) RightsOnWindows() string {
	switch {
	case c.NoMount:
		return ""
	case c.MountAs == "":
		return "every account that may use the drive here can read and change everybody's files, private ones too; " +
			"--mount-as NAME limits it to one person's rights"
	}
	return "every program here uses the drive with the rights of " + c.MountAs + " (--mount-as)"
}
