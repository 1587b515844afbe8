package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fspath"
	"dfs/net/mountinfo"
)

// dataFolder is the data directory at the top of a further disk.
const dataFolder = "dfs-data"

// dataDirCandidate is a possible data directory.
type dataDirCandidate struct {
	path      string
	freeBytes int64
}

// diskQuestion is not among the questions, because --data also selects an existing peer.
var diskQuestion = &question{flag: "data", parse: func(text string) (string, error) {
	if !strings.HasPrefix(text, "/") && !strings.HasPrefix(text, "~") {
		return "", invalidError("%q: write an absolute path", text)
	}
	return parsePath(text)
}}

// extraDiskMountPoints returns one mount point for each local disk, except the disk of data. It leaves out those that a
// desktop has mounted.
func extraDiskMountPoints(mounts []mountinfo.Mount, data string) (points []string) {
	seen := map[string]bool{mountinfo.Containing(mounts, data).Device: true}
	for _, m := range mounts {
		usable := isLocalDisk(m) && !isRemovableMount(m.Point) && strings.HasPrefix(m.Options, "rw")
		if usable && !seen[m.Device] && !fspath.IsWithin(m.Point, "/boot") {
			points = append(points, m.Point)
			seen[m.Device] = true
		}
	}
	return points
}

func isLocalDisk(m mountinfo.Mount) bool {
	return slices.Contains([]string{"ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs"}, m.Type)
}

// isRemovableMount reports whether a desktop has mounted a disk, which is then absent until somebody logs in.
func isRemovableMount(point string) bool {
	return fspath.IsWithin(point, "/run") || strings.HasPrefix(filepath.Dir(point), "/media/")
}

// readDataDirChoices lists the usual data directory, and one on each further disk that this user can write.
func (s *machineState) readDataDirChoices() {
	s.dataDirChoices = []dataDirCandidate{{s.dataDir, freeBytes(peerconf.NearestExisting(s.dataDir))}}
	s.checkData = checkData
	mounts, _ := mountinfo.Read(mountinfo.Self) // without the table there is nothing to offer
	s.oldDataDirs = findOldDataDirs(mounts, "/srv")
	s.untrustedDirs = slices.DeleteFunc(slices.Clone(s.oldDataDirs), func(data string) bool {
		return !isUntrustedDir(mounts, data)
	})
	for _, point := range extraDiskMountPoints(mounts, peerconf.ResolveMountPoint(s.dataDir)) {
		if data := filepath.Join(point, dataFolder); peerconf.CheckData(data) == nil {
			s.dataDirChoices = append(s.dataDirChoices, dataDirCandidate{data, freeBytes(point)})
		}
	}
}

// checkData refuses a directory in which no new peer can start. A typed one must have its parent.
func checkData(data string, typed bool) error {
	if _, err := os.Stat(filepath.Dir(data)); err != nil && typed {
		return invalidError("%s is missing; is its disk mounted?", filepath.Dir(data))
	}
	if err := peerconf.CheckData(data); err != nil {
		return err
	}
	if peerdir.HasIdentity(data) {
		return invalidError("%s has a peer already; to start that one: dfsd setup --data %s", data,
			cli.ShellQuote(data))
	}
	return peerconf.CheckFresh(data, "")
}

// chooseDisk asks for the data directory if there is a choice, or if the usual one is unfit.
func (p *planner) chooseDisk() {
	if !p.isInteractive() || len(p.dataDirChoices) == 0 {
		return
	}

	defaultDir := p.dataDir
	text := "Setup formats nothing. The disk must be mounted at each start, as by /etc/fstab.\n"
	if len(p.dataDirChoices) == 1 && p.checkData(defaultDir, false) == nil {
		return
	}
	for _, choice := range p.dataDirChoices {
		text += fmt.Sprintf("  %s (%s free)\n", choice.path, cluster.FormatBytes(choice.freeBytes))
		if err := p.checkData(choice.path, false); err != nil { // it may have the drive that the user takes for lost
			text += "    " + strings.TrimPrefix(fault.Text(err), "setup: ") + "\n"
		}
	}

	p.ask(questionWithDefault{diskQuestion, text + "Where should this machine store the data?", defaultDir,
		func(data string) error {
			p.dataDir = data
			if slices.ContainsFunc(p.dataDirChoices, func(choice dataDirCandidate) bool {
				return choice.path == filepath.Join(data, dataFolder)
			}) {
				p.dataDir = filepath.Join(data, dataFolder)
			}
			return p.checkData(p.dataDir, p.dataDir != defaultDir)
		}})

	if p.err == nil && p.dataDir != defaultDir {
		p.dataFlag = []string{"--data", p.dataDir}
	}
}
