package peerconf

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// DataDir returns the user's default data directory.
func DataDir() (string, error) { return userDir("XDG_DATA_HOME", ".local/share", "LOCALAPPDATA") }

// machineData is the data directory of the peer that packages install for the machine. It is a variable for tests.
var machineData = admin.MachineData

// machineFile has the settings of that peer. Packages put a link to it into the data directory. It is a variable for
// tests.
var machineFile = "/etc/dfs/dfsd.toml"

// defaultData returns the data directory if the user names none. That is the one of the user's service, or for root of
// the machine's. Only another peer in the user's own directory comes first.
func defaultData() (string, error) {
	fallbackDir, err := dataWithoutService()
	serviceDir := userServiceData()
	if os.Geteuid() == 0 {
		serviceDir = MachineServiceData()
	}
	switch {
	case serviceDir == "", serviceDir == fallbackDir:
	case err == nil && fallbackDir != machineData && IsKnownPeer(fallbackDir) && !isSamePeer(fallbackDir, serviceDir):
	case !HasNoPeer(serviceDir):
		return serviceDir, nil
	case err == nil && IsKnownPeer(fallbackDir): // it may be the copy from before a move
		return "",
			cli.Hint(fault.New("data directory", fault.Conflict, "the service's peer is missing in %s", serviceDir),
				"mount the disk of %s; if that is lost for good: dfsd service remove", serviceDir)
	}
	return fallbackDir, err
}

// isSamePeer reports whether one data directory is a copy of the other.
func isSamePeer(a, b string) bool {
	one, _ := os.ReadFile(filepath.Join(a, "identity", "key.pem")) // an unreadable one equals no other
	other, _ := os.ReadFile(filepath.Join(b, "identity", "key.pem"))
	return len(one) > 0 && bytes.Equal(one, other)
}

// dataWithoutService returns the user's own data directory. For root it returns that of a package instead, if that
// exists and root's own has no peer.
func dataWithoutService() (string, error) {
	userDataDir, err := DataDir()
	if runtime.GOOS != "linux" || os.Geteuid() != 0 || (err == nil && IsKnownPeer(userDataDir)) {
		return userDataDir, err
	}
	if info, statErr := os.Stat(machineData); statErr == nil && info.IsDir() {
		return machineData, nil
	}
	return userDataDir, err
}

// ConfigDir returns the directory of the user's dfsd.toml.
func ConfigDir() (string, error) { return userDir("XDG_CONFIG_HOME", ".config", "APPDATA") }

func userDir(xdg, underHome, windows string) (string, error) {
	var base string
	switch runtime.GOOS {
	case "windows":
		base = os.Getenv(windows)
	case "darwin":
		if home, err := os.UserHomeDir(); err == nil {
			base = filepath.Join(home, "Library", "Application Support")
		}
	default:
		base = os.Getenv(xdg)
		if home, err := os.UserHomeDir(); !filepath.IsAbs(base) && err == nil {
			base = filepath.Join(home, filepath.FromSlash(underHome))
		}
	}
	if !filepath.IsAbs(base) {
		return "", cli.Hint(fault.New("data directory", fault.NotExist, "this user has no home directory"),
			"say where: --data DIR")
	}
	return filepath.Join(base, "dfs"), nil
}

// ExpandHome replaces a leading ~ by the user's home directory. Shells do not expand it in --mount=~/dfs, and files and
// variables have no shell.
func ExpandHome(path string) (string, error) {
	if path != "~" && (len(path) < 2 || path[0] != '~' || !os.IsPathSeparator(path[1])) {
		return path, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", cli.Hint(fault.New("path", fault.Invalid, "%s: this user has no home directory", path),
			"write the whole path")
	}
	return filepath.Join(home, path[1:]), nil
}

// PathFlag defines a flag for the path of a file or directory. ExpandHome applies to it.
func PathFlag(f *pflag.FlagSet, name, value, usage string) *string {
	f.Var((*pathFlagValue)(&value), name, usage)
	return &value
}

type pathFlagValue string

var _ pflag.Value = (*pathFlagValue)(nil)

func (p *pathFlagValue) String() string { return string(*p) }
func (p *pathFlagValue) Type() string   { return "string" }

func (p *pathFlagValue) Set(s string) error {
	to, err := ExpandHome(s)
	*p = pathFlagValue(to)
	return err
}

// AbbreviateHome shortens a path below the user's home to ~/..., for people.
func AbbreviateHome(path string) string {
	home, err := os.UserHomeDir()
	if err != nil || home == "/" {
		return path
	}
	if rest, ok := strings.CutPrefix(path, home+string(filepath.Separator)); ok {
		return "~/" + filepath.ToSlash(rest)
	}
	return path
}
