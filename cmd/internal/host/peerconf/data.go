package peerconf

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"dfs/blockstore/disk"
	"dfs/cluster/identity"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// NearestExisting returns path, or the nearest directory above it that exists.
func NearestExisting(path string) string {
	for {
		if _, err := os.Stat(path); err == nil {
			return path
		}
		up := filepath.Dir(path)
		if up == path {
			return path
		}
		path = up
	}
}

// CheckData checks whether a peer can use data, an absolute path. It must be a directory, or be possible to create, it
// must be writable, and it must not be on a dfs drive. CheckData changes nothing. Its errors are fault.Invalid,
// Permission, ReadOnly and Refused, each with a next step.
func CheckData(data string) error {
	const op = "data directory"
	if !utf8.ValidString(data) {
		return cli.Hint(fault.New(op, fault.Invalid, "%q is not UTF-8", data), "choose another --data")
	}

	if err := CheckDisk(data); err != nil {
		return err
	}

	existing := NearestExisting(data)
	if info, err := os.Stat(existing); err == nil && !info.IsDir() {
		return cli.Hint(fault.New(op, fault.Invalid, "%s is not a directory", existing), "choose another --data")
	}

	real, err := filepath.EvalSymlinks(existing)
	if err != nil {
		real = existing
	}
	mounts, err := mounttab.Mounts()
	if err != nil {
		return err
	}
	if m, _, ok := mounttab.Containing(mounts, real); ok {
		return cli.Hint(fault.New(op, fault.Refused,
			"%s lies in the drive that is mounted at %s: a drive cannot store itself", data, m.Point),
			"choose another --data, on a disk of this machine")
	}

	if err := checkWritable(existing); err != nil {
		return cli.Hint(err, "choose another --data, or make %s writable for this user", existing)
	}
	return nil
}

// CheckDisk returns fault.ReadOnly if the disk of a directory gives errors. The other checks would take that for a
// missing directory, or for missing rights.
func CheckDisk(dir string) error {
	_, err := os.ReadDir(dir)
	if err == nil { // the names may come from the kernel's cache
		_, err = os.ReadFile(filepath.Join(dir, flagsFile))
	}
	if !oserr.Is(err, syscall.EIO, syscall.ENXIO) {
		return nil
	}
	return cli.Hint(fault.New("data directory", fault.ReadOnly, "the disk of %s has failed (%v)", dir,
		errors.Unwrap(err)),
		"look for errors of the disk (dmesg), and mount it again; or join again with another data directory")
}

// CheckFresh refuses to create a peer in a directory with other files, because --data was probably meant to be another
// one. It accepts a directory in which dfsd has run before, and a mount point inside it.
func CheckFresh(data, mount string) error {
	entries, err := os.ReadDir(data)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return cli.Hint(oserr.Wrap("data directory", err), "choose another --data")
	}

	foreignName := ""
	for _, e := range entries {
		switch name := e.Name(); {
		case name == UpLock:
			return nil
		case slices.Contains([]string{"dfsd.toml", "lost+found", flagsFile, TokenFile}, name):
		case name == "dfs.py": // up to 0.3.0, make install PREFIX=~/.local put it into the default data directory
		case name == "dev.sock": // of `dfsd dev`: see package sched/trust
		case name == ServiceLog, name == ServiceLog+".old":
		case strings.HasPrefix(mount+string(filepath.Separator), filepath.Join(data, name)+string(filepath.Separator)):
		case foreignName == "":
			foreignName = name
		}
	}

	if foreignName == "" {
		return nil
	}
	return cli.Hint(fault.New("data directory", fault.NotEmpty, "%s holds files that dfs did not make (%s)", data,
		cli.Printable(foreignName)),
		"choose a directory that is empty, or one that is not there yet")
}

// TokenFile is a file in the data directory. It has the token with which the first `dfsd up` there joins a cluster.
const TokenFile = "join.token"

// ServiceLog is the log of a service on Windows, in the data directory. It is there before the first `dfsd up`.
const ServiceLog = "service.log"

// UpLock is the lock file of `dfsd up` in the data directory. It is never deleted.
const UpLock = "up.lock"

// DevLock is the lock file of `dfsd dev` in its directory.
const DevLock = "dev.lock"

// DevSample is the path in the drive of the file that `dfsd dev --sample` stores.
const DevSample = "/blocks/sample.txt"

// ResolveMountPoint resolves symbolic links in the path of a mount point, because the kernel's table of mounts has
// none. It does not touch an existing mount, whose daemon may hang.
func ResolveMountPoint(mount string) string {
	for range 40 {
		dir, base := filepath.Split(mount)
		if dir = filepath.Clean(dir); dir == mount {
			return mount
		}
		if real, err := filepath.EvalSymlinks(dir); err == nil {
			dir = real
		} else {
			dir = ResolveMountPoint(dir) // not created yet
		}
		mount = filepath.Join(dir, base)
		target, err := os.Readlink(mount)
		if err != nil {
			return mount
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(dir, target)
		}
		mount = target
	}
	return mount // a cycle of links, which mounting reports
}

// PendingToken returns the text of TokenFile in data, or "".
func PendingToken(data string) (string, error) {
	text, err := os.ReadFile(filepath.Join(data, TokenFile))
	if isMissing(err) {
		return "", nil
	}
	return strings.TrimSpace(string(text)), oserr.Wrap("token", err)
}

// StoreToken makes the first `dfsd up` in data join a cluster with token.
func StoreToken(data, token string) error {
	return oserr.Wrap("token", disk.Replace(data, TokenFile, []byte(token+"\n")))
}

// StartCommand returns the command that starts the peer in data. It asks for the passphrase if nothing else unlocks the
// peer's private key. Otherwise it starts the peer's service, if there is one.
func StartCommand(data string) string {
	start := "dfsd up --data " + data
	c, _, err := Resolve(data, pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	locked, lerr := identity.Dir{Path: filepath.Join(data, "identity")}.Locked()
	if err == nil && lerr == nil && locked && c.UnlockFile == "" {
		return start + " --unlock"
	}
	return cmp.Or(serviceStartCommand(data), start)
}

// HasNoPeer reports whether no peer has ever run in data. A directory that this user cannot read may have one.
func HasNoPeer(data string) bool {
	for _, part := range []string{flagsFile, UpLock, "identity"} {
		if _, err := os.Stat(filepath.Join(data, part)); !isMissing(err) {
			return false
		}
	}
	return true
}

// hasOnlyFailedStart reports whether data has at most the remains of a failed start: a key without a cluster, and a
// lock that nobody holds. An interrupted setup also leaves flags in the machine's directory.
func hasOnlyFailedStart(data string) bool {
	_, err := os.Stat(filepath.Join(data, "identity", "cluster.json"))
	return isMissing(err) && (data == machineData || !IsKnownPeer(data)) &&
		pidlock.Holder(filepath.Join(data, UpLock)) == 0
}

// IsDefaultData reports whether commands without --data use data.
func IsDefaultData(data string) bool {
	own, err := ResolveData(pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	return err == nil && own == data
}
