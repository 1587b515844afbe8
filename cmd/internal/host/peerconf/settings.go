package peerconf

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"dfs/cluster/people"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/fs/history/trash"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// settingDef is one line of the table behind flags, variables, files and remembered settings.
type settingDef struct {
	name, defaultText, usage string                // as the help shows them
	isSwitch                 bool                  // its flag takes no value
	isList                   bool                  // its flag may be repeated
	syntax                   human.FlagValueSyntax // of its value, unless it is a switch
	zeroMeaning              string                // the meaning of 0, for answers
	set                      func(c *Config, text string) error
}

// settings of `dfsd up` and `dfsd join`, besides --data.
var settings = []settingDef{
	{
		name:  "mount",
		usage: "mount point (on Windows a drive letter: X:)",
		set:   func(c *Config, s string) error { c.Mount = s; return nil },
	},
	{
		name:     "no-mount",
		isSwitch: true,
		usage:    "run without mounting the drive",
		set:      boolSetter(func(c *Config) *bool { return &c.NoMount }),
	},
	{
		name:  "name",
		usage: "peer name (default: the host name)",
		set:   func(c *Config, s string) error { c.Name = s; return checkName(s) },
	},
	{
		name:        "listen",
		defaultText: ":9001",
		usage:       "HOST:PORT for peer traffic and gossip",
		set:         addressSetter(false, func(c *Config) *string { return &c.Listen }),
	},
	{
		name:  "advertise",
		usage: "HOST[:PORT] at which others reach this peer (default: all local addresses)",
		set:   func(c *Config, s string) error { c.Advertise = s; return checkAdvertised(s) },
	},
	{
		name:  "tracker",
		usage: "comma-separated hosts of peers that help find peers in other networks",
		set:   setTrackers,
	},
	{
		name:     "no-beacon",
		isSwitch: true,
		usage:    "disable discovery on the local network",
		set:      boolSetter(func(c *Config) *bool { return &c.NoBeacon }),
	},
	{
		name:        "capacity",
		syntax:      human.Size.WithSynonyms("0", "auto"),
		zeroMeaning: "the free space",
		usage:       "disk space to use, such as 200G (default, or 0: 90% of free space; for none, use --no-store)",
		set:         setCapacity,
	},
	{name: "disk", usage: "DIR[:SIZE] on an additional data disk; repeatable", set: setDisks},
	{
		name:   "ssd",
		isList: true,
		syntax: human.TextOrOff,
		set:    setSSD,
		usage:  "comma-separated directories of SSDs, which get small files first; or off",
	},
	{
		name:     "no-store",
		isSwitch: true,
		usage:    "store no replicas, as on a laptop",
		set:      boolSetter(func(c *Config) *bool { return &c.NoStore }),
	},
	{
		name:        "cache",
		defaultText: "0",
		syntax:      human.Size.OrOff("off"),
		zeroMeaning: "off",
		usage:       "disk space for recently read and pinned files, such as 20G",
		set:         setCache,
	},
	{
		name:  "zone",
		usage: "failure domain, such as a room or a site",
		set:   func(c *Config, s string) error { c.Zone = s; return nil },
	},
	{
		name:        "copy-later",
		defaultText: "0",
		syntax:      human.Rate.OrOff("off"),
		zeroMeaning: "off",
		set:         setCopyLater,
		usage:       "for an off-site peer: receive replicas in the background at this rate, such as 1M (bytes/s)",
	},
	{
		name:        "vote",
		defaultText: "auto",
		syntax:      human.Keyword.OrOff("no").OrOn("yes"),
		usage: "whether this peer may be a voter: auto, yes (even with --no-store), no (only as a last resort), " +
			"or spare (while the only voter is stopped or asleep)",
		set: func(c *Config, s string) (err error) { c.Vote, err = cluster.ParseVote(s); return err },
	},
	{
		name:        "copies",
		defaultText: "0",
		syntax:      human.Keyword.WithSynonyms("0", "auto"),
		usage:       "a new cluster's replica count (0: one per peer, at most 2)",
		set:         setCopies,
	},
	{
		name:        "trash",
		defaultText: trash.FormatRetention(trash.DefaultRetention),
		syntax:      human.Retention,
		usage:       "how long a new cluster keeps removed files, or off",
		set:         func(c *Config, s string) (err error) { c.Trash, err = trash.ParseRetention(s); return err },
	},
	{
		name:        "http",
		defaultText: "127.0.0.1:7420",
		syntax:      human.TextOrOff,
		usage:       "HOST:PORT of the status page and metrics, or off",
		set:         addressSetter(true, func(c *Config) *string { return &c.HTTP }),
	},
	{
		name:        "plane",
		defaultText: "127.0.0.1:9000",
		syntax:      human.TextOrOff,
		usage:       "HOST:PORT of the JSON protocol; off disables the control plane",
		set:         addressSetter(true, func(c *Config) *string { return &c.Plane }),
	},
	{
		name:     "plane-open",
		isSwitch: true,
		usage:    "allow the JSON protocol without a token; loopback only",
		set:      boolSetter(func(c *Config) *bool { return &c.PlaneOpen }),
	},
	{
		name:     "weaker-sandbox",
		isSwitch: true,
		usage:    "run tasks even without cgroups or Landlock",
		set:      boolSetter(func(c *Config) *bool { return &c.Weaker }),
	},
	{
		name:  "task-group",
		usage: "on root's peer, the group whose members may run tasks as themselves, or off",
		set:   setTaskGroup,
	},
	{
		name:     "task-network",
		isSwitch: true,
		usage:    "let that group's tasks use the network",
		set:      boolSetter(func(c *Config) *bool { return &c.TaskNetwork }),
	},
	{
		name:        "task-cpus",
		defaultText: "all",
		syntax:      taskCPUsSyntax,
		set:         setTaskCPUs,
		usage:       "CPUs for tasks; 0: only this machine's own confidential tasks",
	},
	{
		name:        "task-memory",
		defaultText: "0",
		syntax:      human.Size.OrNoLimit("0").WithSynonyms("0", "all", "auto"),
		zeroMeaning: "no limit",
		set:         setTaskMemory,
		usage:       "total memory that tasks may reserve, such as 8G; 0: all free memory",
	},
	{
		name:   "task-paths",
		isList: true,
		syntax: human.TextOrOff,
		set:    setTaskPaths,
		usage:  "comma-separated additional paths that non-root tasks may read, or off",
	},
	{
		name:        "task-sandbox",
		defaultText: "required",
		syntax:      human.Keyword,
		set:         setTaskSandbox,
		usage:       "optional allows --no-sandbox, which equals a login here",
	},
	{
		name:   "task-trust",
		isList: true,
		syntax: human.TextOrOff,
		set:    setTaskTrust,
		usage:  "peers trusted like admins to use --no-sandbox as any UID, or all",
	},
	{
		name:        "task-scratch",
		defaultText: defaultTaskScratch,
		set:         setTaskScratch,
		usage:       "directory for TMPDIR with --no-sandbox",
	},
	{
		name:        "task-gpus",
		defaultText: "all",
		syntax:      human.Keyword,
		set:         setTaskGPUs,
		usage:       "offered GPUs: all, none, or indexes",
	},
	{
		name:     "allow-other",
		isSwitch: true,
		usage:    "let other users access the mount (default for root)",
		set:      boolSetter(func(c *Config) *bool { return &c.AllowOther }),
	},
	{
		name:     "read-only",
		isSwitch: true,
		usage:    "mount the drive read-only on this machine",
		set:      setReadOnly,
	},
	{
		name: "mount-user",
		usage: "on Windows, the account or group that may use the drive besides administrators (default: whoever " +
			"starts or installs dfsd)",
		set: func(c *Config, s string) error { c.MountUser = s; return nil },
	},
	{
		name:   "mount-as",
		syntax: human.TextOrOff,
		set:    setMountAs,
		usage:  "on Windows, whose permissions apply: NAME, UID:GID,... or off",
	},
	mapSetting(people.User), mapSetting(people.Group),
	{
		name:        "inotify",
		defaultText: "off",
		syntax:      inotifySyntax,
		set:         setInotify,
		usage:       "notify file managers of remote changes: off, watched or all",
	},
	{
		name:        "when-cut-off",
		defaultText: "fail",
		syntax:      human.Keyword,
		usage:       "what file operations do while disconnected: wait, fail or read",
		set:         setWhenCutOff,
	},
	{
		name:        "cut-off-after",
		defaultText: "15s",
		syntax:      human.Duration,
		zeroMeaning: "15 seconds",
		usage:       "how long operations wait before --when-cut-off applies; 0 means 15s",
		set:         setCutOffAfter,
	},
	{
		name:        "repair-after",
		defaultText: "10m",
		syntax:      human.Duration,
		usage:       "how long a peer may be unreachable before its data is re-replicated; the leader's value applies",
		set:         durationSetter(func(c *Config) *time.Duration { return &c.RepairAfter }),
	},
	{
		name:        "repair-after-stop",
		defaultText: "24h",
		syntax:      human.Duration,
		usage:       "the same for a stopped or suspended peer",
		set:         durationSetter(func(c *Config) *time.Duration { return &c.StoppedFor }),
	},
	{
		name:        "repair-rate",
		defaultText: "100M",
		syntax:      human.Rate.OrNoLimit("0"),
		zeroMeaning: "no limit",
		usage:       "bytes/s for repair and rebalancing; 0: no limit",
		set:         setRate,
	},
	{
		name:        "rebalance-after",
		defaultText: "10m",
		syntax:      human.Duration,
		usage:       "how long usage may be uneven before data moves; the leader's value applies",
		set:         durationSetter(func(c *Config) *time.Duration { return &c.BalanceIn }),
	},
	{
		name:        "upkeep-hours",
		defaultText: "2-5",
		syntax:      human.Hours,
		usage:       "local hours for scrubbing and cleanup; missed work is done later",
		set:         func(c *Config, s string) (err error) { c.UpkeepHours, err = clock.ParseHours(s); return err },
	},
	{
		name:  "on-event",
		usage: "command or URL to notify of events, or off",
		set:   func(c *Config, s string) error { c.OnEvent = HookTarget(s); return nil },
	},
	{
		name:  "unlock-file",
		usage: "key file that unlocks the private key (see dfsd lock)",
		set:   func(c *Config, s string) error { c.UnlockFile = s; return nil },
	},
	{
		name:        "log-level",
		defaultText: "info",
		syntax:      human.Keyword.WithSynonyms("warn", "warning"),
		usage:       "debug, info, warn or error",
		set: func(c *Config, s string) error {
			if err := c.LogLevel.UnmarshalText([]byte(s)); err != nil {
				return fault.New("log-level", fault.Invalid, "%q: debug, info, warn or error", s)
			}
			return nil
		},
	},
}

// normalize returns the plain spelling of a value.
func (s settingDef) normalize(text string) string {
	if s.isSwitch {
		return human.Switch.Normalize(text)
	}
	return s.syntax.Normalize(text)
}

func boolSetter(field func(*Config) *bool) func(*Config, string) error {
	return func(c *Config, s string) (err error) {
		*field(c), err = human.ParseSwitch(s)
		return err
	}
}

func setReadOnly(c *Config, s string) (err error) {
	c.ReadOnly, err = human.ParseSwitch(s)
	if c.ReadOnly && runtime.GOOS != "linux" {
		return fault.New("read-only", fault.Unsupported, "only Linux can mount the drive read-only")
	}
	return err
}

func durationSetter(field func(*Config) *time.Duration) func(*Config, string) error {
	return func(c *Config, s string) error {
		d, err := human.ParseDuration(s)
		if err == nil && d < time.Second {
			err = fault.New("duration", fault.Invalid, "%q: a second at least", s)
		}
		*field(c) = d
		return err
	}
}

// repairRateMin is the lowest rate. A lower one has probably lost its unit, and repair would never end.
const repairRateMin = 10_000

func setRate(c *Config, s string) (err error) {
	c.RepairRate, err = human.ParseRate(s)
	if err == nil && c.RepairRate > 0 && c.RepairRate < repairRateMin {
		return cli.Hint(fault.New("rate", fault.Invalid, "%d bytes per second are less than 10 kB", c.RepairRate),
			"give it a unit, such as 50M, or 0 for no limit")
	}
	return err
}

// setCapacity refuses a size below 1 MiB, because its unit was probably forgotten.
func setCapacity(c *Config, s string) (err error) {
	if human.IsNoLimit(s) {
		return cli.Hint(fault.New("size", fault.Invalid, "%q is no number of bytes", s),
			"write 0 to offer all free space, or set no-store to offer nothing")
	}

	c.Capacity, err = human.ParseSize(s)
	if err == nil && c.Capacity > 0 && c.Capacity < 1<<20 {
		return cli.Hint(fault.New("size", fault.Invalid, "a capacity of %d bytes is less than 1 MiB", c.Capacity),
			"give it a unit, such as 200G, or 0 for what is free")
	}
	return err
}

func checkName(s string) error {
	bad := func(r rune) bool { return r <= ' ' || r == 0x7f || r == '/' }
	if s == "" || len(s) > 63 || strings.ContainsFunc(s, bad) {
		return fault.New("name", fault.Invalid, "%q: 1 to 63 bytes without spaces and slashes", s)
	}
	return nil
}

func setCopies(c *Config, s string) error {
	n, err := strconv.Atoi(s)
	if err != nil || n < 0 || n > 16 {
		return fault.New("copies", fault.Invalid, "%q: 0 (auto) to 16", s)
	}
	c.Copies = n
	return nil
}

// inotifySyntax also takes the words of a switch.
var inotifySyntax = human.KeywordBy(func(s string) string {
	switch on, err := human.ParseSwitch(s); {
	case err != nil:
		return human.NormalizeWord(s)
	case on:
		return "watched"
	}
	return "off"
})

func setInotify(c *Config, s string) error {
	if s != "off" && s != "watched" && s != "all" {
		return fault.New("inotify", fault.Invalid, "%q: off, watched or all", s)
	}
	c.Inotify = s
	return nil
}

func setWhenCutOff(c *Config, s string) error {
	if !slices.Contains([]string{"wait", "fail", "read"}, s) {
		return fault.New("when-cut-off", fault.Invalid, "%q: wait, fail or read", s)
	}
	c.WhenCutOff = s
	return nil
}

func setCutOffAfter(c *Config, s string) (err error) {
	c.CutOffAfter, err = human.ParseDuration(s)
	return err
}

// AddFlags puts the settings and --data onto a command.
func AddFlags(flags *pflag.FlagSet) {
	flags.SetNormalizeFunc(human.FlagName)
	flags.String(
		"data", "", "data directory (default: the service's or the user's; for root, /var/lib/dfs if present)")
	for _, s := range settings {
		if s.isSwitch {
			flags.Bool(s.name, false, s.usage)
			human.Switch.ApplyTo(flags, s.name)
		} else if s.isList {
			flags.Var(new(commaListFlagValue), s.name, s.usage)
			s.syntax.ApplyTo(flags, s.name)
		} else if s.name == "disk" {
			flags.StringArray(s.name, nil, s.usage)
		} else {
			s.syntax.Flag(flags, s.name, s.defaultText, s.usage)
		}
	}

	cli.GroupFlags(flags, flagGroups)
	cli.ListFlagsOnlyOn("windows", flags, "mount-user", "mount-as")
	cli.ListFlagsOnlyOn("linux", flags, "inotify", "read-only")
}

// flagGroups orders the flags of AddFlags in help.
var flagGroups = []cli.FlagGroup{
	{Title: "Peer", Names: "data name zone vote unlock-file"},
	{Title: "Mount", Names: "mount no-mount read-only allow-other mount-user mount-as map-user map-group inotify " +
		"when-cut-off cut-off-after"},
	{Title: "Storage", Names: "capacity disk ssd no-store cache copies copy-later trash"},
	{Title: "Network", Names: "listen advertise tracker no-beacon"},
	{Title: "Repair", Names: "repair-after repair-after-stop repair-rate rebalance-after upkeep-hours"},
	{Title: "Tasks", Names: "task-cpus task-memory task-group task-network task-paths task-sandbox task-trust " +
		"task-scratch task-gpus weaker-sandbox plane plane-open"},
	{Title: "Monitoring", Names: "http on-event log-level"},
}
