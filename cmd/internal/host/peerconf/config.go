// Package peerconf finds a peer's directories and service, and reads and changes its settings.
//
// A setting comes from the first of these places that has it: the flag, the DFS_* variable, dfsd.toml in the data
// directory, dfsd.toml in the user's configuration directory, the settings of an earlier start in the same data
// directory (flags.json), the default.
package peerconf

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Config is the resolved configuration of one peer. It travels as JSON from `dfsd up` to the daemon it starts.
type Config struct {
	Data      string // absolute
	Mount     string // absolute; "" with NoMount
	NoMount   bool   // serve the cluster, mount nothing
	Name      string // for people, unique in the cluster
	Listen    string // HOST:PORT of transport and gossip
	Advertise string // HOST or HOST:PORT where others reach this peer; "" all addresses of the machine
	// HOST or HOST:PORT, with commas between them, of peers that pass on addresses from other networks
	Trackers    string
	NoBeacon    bool                // neither send beacons nor listen for them
	Capacity    int64               // bytes offered; 0: the free space of Data's disk, less a reserve
	NoStore     bool                // hold no replicas, whatever the capacity
	CopyLater   int64               // bytes a second at which this peer gets its copies later; 0: at once
	Vote        cluster.Vote        // whether this peer votes
	Disks       string              // further disks, one DIR:BYTES a line; see DiskList
	SSD         string              // "", "off", or directories with commas between them; see SSDSetting
	Cache       int64               // bytes of other peers' data that are kept here; 0: none
	Zone        string              // "" is a zone like any other
	Copies      int                 // of the root's layout; 0 is auto. Only the peer that creates the cluster is asked
	Trash       meta.TrashRetention // how long removed files are kept; likewise
	HTTP        string              // HOST:PORT of status page and metrics, or "off"
	Plane       string              // HOST:PORT of the sidecar, or "off"
	PlaneOpen   bool                // clients of the sidecar's port need no token
	Weaker      bool                // commands run also if a layer of their sandbox is missing
	TaskGroup   string              // name or number of the group whose members may run tasks; "": none
	TaskNetwork bool                // members' tasks may use this machine's network
	TaskPaths   string              // further paths that tasks may read, with commas between them
	TaskLimits  TaskLimits
	NoSandbox   NoSandboxSettings
	AllowOther  bool              // other users see the mount, with the kernel's permission checks
	ReadOnly    bool              // the drive is mounted read-only
	MountUser   string            // on Windows, the account or group that may use the drive; "": the daemon's user
	MountAs     string            // see mount.ParsePerson; "": off
	MapUser     string            // see people.Parse; it has only numbers, or is off; "": not set
	MapGroup    string            // likewise
	Inotify     string            // off, watched, all
	WhenCutOff  string            // wait, fail, read
	CutOffAfter time.Duration     // how long an operation waits for the cluster before WhenCutOff applies
	RepairAfter time.Duration     // a member that vanished is repaired around after this time
	StoppedFor  time.Duration     // and one that was stopped or suspended
	RepairRate  int64             // bytes a second that the leader has copied to repair or rebalance; 0: no limit
	BalanceIn   time.Duration     // data moves once the peers have been unevenly full for this time
	UpkeepHours clock.DailyWindow // of the daily scrub and sweep
	UnlockFile  string            // opens the locked identity; "" none
	OnEvent     string            // a command or a web address that is told of the cluster's events; "" none
	LogLevel    slog.Level
}

// EnvLookup reads an environment variable; os.LookupEnv outside tests.
type EnvLookup func(string) (string, bool)

func envName(name string) string {
	return "DFS_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// ResolveData returns the data directory, absolute: flag, DFS_DATA, the user's dfsd.toml, the default.
func ResolveData(flags *pflag.FlagSet, env EnvLookup) (string, error) {
	dir := ""
	if flag := flags.Lookup("data"); flag != nil && flag.Changed {
		dir = flag.Value.String()
	} else if v, ok := env(envName("data")); ok && v != "" {
		dir = v
	} else if file, err := readUserFile(); err != nil {
		return "", err
	} else if file["data"] != "" {
		dir = file["data"]
	} else if dir, err = defaultData(); err != nil {
		return "", err
	}
	if dir == "" {
		return "", fault.New("data", fault.Invalid, "--data is empty")
	}
	dir, err := ExpandHome(dir)
	if err != nil {
		return "", fault.Wrap("data", err)
	}
	abs, err := filepath.Abs(dir)
	return abs, fault.WrapKind("data", fault.Invalid, err)
}

// Resolve returns the configuration of the peer in data, and the settings to remember for later starts: those given by
// flag or variable now, and earlier ones that these do not overrule.
func Resolve(data string, flags *pflag.FlagSet, env EnvLookup) (Config, map[string]string, error) {
	sources, err := ReadSources(data, flags, env)
	if err != nil {
		return Config{Data: data}, nil, err
	}
	c, err := sources.Config()
	return c, sources.toRemember(), err
}

// Config checks the settings, and returns the configuration.
func (src *SettingSources) Config() (c Config, err error) {
	data := src.dataDir
	c.Data = data
	for _, s := range settings {
		v, from := src.value(s)
		if v.Text == "" {
			continue
		}
		if err := s.set(&c, s.normalize(v.Text)); err != nil {
			return c, fault.Wrap(from, err)
		}
	}

	if err := CheckOpen(c.Plane, c.PlaneOpen); err != nil {
		return c, err
	}
	if err := c.checkCopyLater(); err != nil {
		return c, err
	}

	if c.Name == "" {
		c.Name = defaultName()
	}
	if c.UnlockFile != "" {
		c.UnlockFile, err = ExpandHome(c.UnlockFile)
		if err != nil {
			return c, fault.Wrap("unlock-file", err)
		}
		if !filepath.IsAbs(c.UnlockFile) {
			c.UnlockFile = filepath.Join(data, c.UnlockFile) // from a file
		}
	}

	if c.NoMount {
		c.Mount = ""
	} else if c.Mount != "" {
		if !utf8.ValidString(c.Mount) {
			return c, cli.Hint(fault.New("mount", fault.Invalid, "%q is not UTF-8", c.Mount), "choose another --mount")
		}
		if letter, ok := driveLetter(c.Mount); ok {
			c.Mount = letter
			return c, nil
		}

		c.Mount, err = ExpandHome(c.Mount)
		if err != nil {
			return c, fault.Wrap("mount", err)
		}
		if !filepath.IsAbs(c.Mount) {
			c.Mount = filepath.Join(data, c.Mount) // from a file
		}
		c.Mount = ResolveMountPoint(c.Mount)
	}
	return c, nil
}

// CheckOpen refuses a sidecar port that is open without tokens to other machines. It may fail with fault.Invalid.
func CheckOpen(plane string, open bool) error {
	if !open || plane == "off" {
		return nil
	}
	host, _, err := net.SplitHostPort(plane)
	if ip := net.ParseIP(host); err == nil && (host == "localhost" || (ip != nil && ip.IsLoopback())) {
		return nil
	}
	return cli.Hint(fault.New("plane-open", fault.Invalid,
		"without a token only programs of this machine are let in, so the port must be on loopback, not at %s", plane),
		"--plane 127.0.0.1:9000, or --plane-open=false")
}

// absFile makes the path of a file absolute.
func absFile(path string) (string, error) {
	path, err := ExpandHome(path)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	return path, fault.WrapKind("unlock-file", fault.Invalid, err)
}

// absMount makes a mount point absolute; a drive letter is so by itself.
func absMount(point string) (string, error) {
	if letter, ok := driveLetter(point); ok {
		return letter, nil
	}
	point, err := ExpandHome(point)
	if err != nil {
		return "", err
	}
	return filepath.Abs(point)
}

// driveLetter is mount.DriveLetter where there are drive letters.
func driveLetter(point string) (string, bool) {
	if runtime.GOOS != "windows" {
		return "", false
	}
	return mount.DriveLetter(point)
}

func defaultName() string {
	name, _ := os.Hostname()
	if name, _, _ = strings.Cut(name, "."); checkName(name) != nil {
		return "peer"
	}
	return name
}
