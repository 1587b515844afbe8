package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/blockstore/disks"
	"dfs/cluster/datadir"
	"dfs/cluster/machine"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/fs/mount"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/net/localrpc"
	"dfs/net/procstat"
)

func isOpenToOthers(info fs.FileInfo) bool { return info.Mode().Perm()&0o077 != 0 }

// probeFileSystem returns an error if the file system of dir cannot hold a data directory. exFAT has no sockets, and
// NTFS usually no modes.
func probeFileSystem(dir string) error {
	probe, err := os.MkdirTemp(dir, ".dfs-probe")
	if err != nil {
		return nil // other checks tell of a disk that is full or has failed
	}
	defer os.RemoveAll(probe)
	refuse := func(problem string) error {
		return cli.Hint(fault.New("data directory", fault.Refused, "the file system of %s %s", dir, problem),
			"choose a --data on another disk; this one can still store the files: dfsctl disk add DIR")
	}

	if l, err := localrpc.Listen(probe, "socket"); err == nil {
		l.Close()
	} else if oserr.Is(err, unix.EPERM, unix.EIO, unix.EOPNOTSUPP, unix.ENOSYS) {
		return refuse("cannot hold the peer's sockets")
	}

	_ = os.Chmod(probe, 0o700) // its effect counts
	if info, err := os.Stat(probe); err == nil && isOpenToOthers(info) {
		return refuse("cannot hide the peer's keys from other users")
	}
	return nil
}

func checkFUSE() doctorCheckResult {
	if err := mount.CheckReady(); err != nil {
		return failedCheck("fuse", fault.NextStep(err), "%v", fault.WithoutAdvice(err))
	}
	note := "/dev/fuse opens; Linux " + kernelRelease()
	if lacks := missingKernelFeatures(kernelRelease()); len(lacks) > 0 {
		note += ", which lacks: " + strings.Join(lacks, "; ")
	}
	return passedCheck("fuse", "%s", note)
}

// kernelFeatures lists the releases of Linux that brought something a mount uses, the newest first. docs/limits.md says
// more, and so does fs/coherence/DESIGN.md.
var kernelFeatures = []struct {
	major, minor int
	description  string
}{
	{6, 16, "names that change at once on all mounts (6.16)"},
	{6, 13, "noticing late answers about files that left its memory (6.13)"},
	{6, 8, "telling a killed dfsd up from a power cut (6.8)"},
	{6, 6, "shared mmap of files that are open for appending (6.6)"},
	{6, 5, "a restart under the mount of a crashed daemon (6.5)"},
}

// missingKernelFeatures returns what a kernel of this release does not have. It is empty if the release cannot be read.
func missingKernelFeatures(release string) (missing []string) {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil {
		return nil
	}
	for _, feature := range kernelFeatures {
		if major < feature.major || (major == feature.major && minor < feature.minor) {
			missing = append(missing, feature.description)
		}
	}
	return missing
}

func kernelRelease() string {
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return "unknown"
	}
	return unix.ByteSliceToString(u.Release[:])
}

// checkMountPoint checks the mount point, or the place where it would be created.
func checkMountPoint(point string) doctorCheckResult {
	if advice, barred := mount.BlockedByAppArmor(point); barred {
		return failedCheck("mount", advice, "AppArmor does not let users mount at %s", point)
	}

	existing := peerconf.NearestExisting(point)
	if existing != point {
		info, err := os.Stat(existing)
		if err == nil && info.IsDir() &&
			unix.Faccessat(unix.AT_FDCWD, existing, unix.W_OK|unix.X_OK, unix.AT_EACCESS) == nil {
			return passedCheck("mount", "%s will be created", point)
		}
		return failedCheck("mount", "choose another --mount", "%s cannot be created in %s", point, existing)
	}

	if err := mount.CheckPoint(point); err != nil {
		return failedCheck("mount", fault.NextStep(err), "%v", fault.WithoutAdvice(err))
	}
	return passedCheck("mount", "%s is free", point)
}

// checkMounts looks for mounts whose peer has ended. In containers it looks only for those of the peer in dataDir.
func checkMounts(dataDir string) doctorCheckResult {
	mounts, err := mounttab.Mounts()
	if err != nil {
		return failedCheck("mounts", "mount proc on /proc", "%v", err)
	}

	for _, m := range mounts {
		driveMount, _ := mounttab.WholeDrive(mounts, m.Data)
		if m.Device != driveMount.Device && mounttab.IsDead(m.Point) {
			return failedCheck("mounts", mounttab.RebindHint(m.Point),
				"the bind mount %s belongs to a daemon that has ended",
				m.Point)
		}
		if isLeftBehind(m) {
			return failedCheck("mounts",
				peerconf.StartCommand(m.Data)+"; or, to do without the drive, fusermount3 -uz "+m.Point,
				"%s was left behind by a peer that has ended", m.Point)
		}
	}

	if pid, point, found := mount.FindDeadMount(dataDir, strings.TrimPrefix(mounttab.FSType, "fuse.")); found {
		return failedCheck("mounts", "restart its container or service while the peer runs; see docs/containers.md",
			"the volume %s of process %d (%s) belongs to a daemon that has ended", point, pid,
			procstat.Describe(uint32(pid)).Name)
	}
	if inOwnPIDNamespace() {
		return failedCheck("mounts", shareProcessesFix, callersUnknownProblem)
	}

	return passedCheck("mounts", "%d of dfs on this machine", len(mounts))
}

// isLeftBehind reports whether the daemon of a mount has ended. The locks of other users' peers cannot be read, so the
// mount itself is tried, too.
func isLeftBehind(m mounttab.Mount) bool {
	return pidlock.Holder(filepath.Join(m.Data, peerdir.ServeLock)) == 0 && mounttab.IsDead(m.Point)
}

func checkMemory() doctorCheckResult {
	free, ok := machine.MemoryAvailable()
	if !ok {
		return passedCheck("memory", "unknown")
	}
	if free < memoryMin {
		return failedCheck("memory", "stop other programs: a peer needs about "+cluster.FormatBytes(memoryMin),
			"%s available", cluster.FormatBytes(int64(free)))
	}
	return passedCheck("memory", "%s available", cluster.FormatBytes(int64(free)))
}

// baseDescriptors is the number of descriptors that a peer needs beside those of its segments.
const baseDescriptors = 1024

// checkOpenFileLimit checks the limit of the daemon if that runs, and otherwise the one that it would inherit. Only the
// hard limit counts, because Go raises the soft one.
func checkOpenFileLimit(cfg peerconf.Config) doctorCheckResult {
	var limit unix.Rlimit
	if unix.Prlimit(pidlock.HolderToSignal(filepath.Join(cfg.Data, peerdir.ServeLock)), unix.RLIMIT_NOFILE, nil,
		&limit) != nil &&
		unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return passedCheck("files", "no limit known")
	}
	return evaluateFileLimit(cfg, limit.Max)
}

func evaluateFileLimit(cfg peerconf.Config, limit uint64) doctorCheckResult {
	need := uint64(baseDescriptors)
	if !cfg.NoStore {
		free := func(dir string) int64 {
			bytes, _ := datadir.FreeSpace(peerconf.NearestExisting(dir)) // other checks report the error
			return bytes
		}
		need += uint64(disks.CountDescriptors(disks.DiskSpec{Path: cfg.Data, Limit: cfg.Capacity},
			peerdir.DiskSettings(cfg), free))
	}

	if limit >= need {
		return passedCheck("files", "at most %d open; about %d are needed", limit, need)
	}
	fix := fmt.Sprintf("raise the hard limit to %d (nofile in /etc/security/limits.conf, or LimitNOFILE of a service)",
		max(2*need, 65536))
	return failedCheck("files", fix, "only %d may be open, but the offered capacity needs about %d", limit, need)
}

// checkClock checks both clocks. Leases need the one that counts from the boot. The wall clock only gives files their
// times, so a note is enough if it is not synchronized.
func checkClock() doctorCheckResult {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return failedCheck("clock", "use a kernel that has CLOCK_BOOTTIME", "leases need it: %v", err)
	}
	var timex unix.Timex
	if state, err := unix.Adjtimex(&timex); err == nil && state == unix.TIME_ERROR {
		return passedCheck("clock", "runs, but is not synchronized (install chrony if the times of files matter)")
	}
	return passedCheck("clock", "synchronized")
}
