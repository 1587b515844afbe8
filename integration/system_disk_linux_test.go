package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore/disks"
	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// A single peer has its blocks on a further disk. After a clean stop, its data directory is lost, or rolled back with
// the rest of the system.
func TestFurtherDiskIsSalvageableWithoutSystemDisk(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off", "--capacity", "1M"}})
	p := c.Peer(1)
	furtherDisk := t.TempDir()
	folder := filepath.Join(furtherDisk, disks.Folder)
	ctlOK(t, p, "disk", "add", furtherDisk+":256M")
	waitUntil(t, "the disk has a checkpoint", func() bool { _, err := os.Stat(folder + "/state"); return err == nil })

	mustStop(t, p)
	oldData := copyToTempDir(t, p.Data)
	p.Restart()

	for i := range uint64(20) { // none fits into the data directory
		must(t, os.WriteFile(p.Path(fmt.Sprint("photo", i)), seededBytes(i, 1_100_000), 0o644))
	}
	ctlOK(t, p, "wait", "durable", p.Mount)

	fx := newSalvageFixture(t, c)
	mustStop(t, p)
	must(t, os.RemoveAll(p.Data))
	fx.dataDirs = []string{furtherDisk, filepath.Join(oldData, "identity")}
	fx.wantSalvaged(6) // it cannot know that nothing came later

	must(t, os.Rename(oldData, p.Data))
	keptDir := filepath.Join(folder, "kept-1")
	for range 2 {
		p.Restart()
		waitUntil(t, "the status names the way back", func() bool {
			st, _ := p.Admin.Status(t.Context())
			return st.Cluster.Health == admin.Degraded &&
				strings.Contains(st.Cluster.Reason, "dfsd salvage "+p.Data+" --metadata-from "+keptDir)
		})
		waitUntil(t, "there is an alarm", func() bool {
			events, _ := p.Admin.Events(t.Context(), 0)
			return slices.ContainsFunc(events.Events, func(e admin.Event) bool {
				return e.Kind == "rolled back" && e.Severity == admin.SeverityError
			})
		})
		mustStop(t, p)
	}

	fx.dataDirs = []string{p.Data}
	fx.wantSalvaged(6, "--metadata-from", keptDir)
	must(t, os.RemoveAll(keptDir))
	p.Restart()
	c.WaitHealthy()
}

func TestSubvolumesAreOneDisk(t *testing.T) {
	harness.Parallel(t)
	disk := harness.NewLoopDisk(t, "btrfs", 1<<30)
	harness.Shell(t, disk.Dir, "btrfs subvolume create a && btrfs subvolume create b")
	p := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
	ctlOK(t, p, "disk", "add", disk.Dir+"/a")
	if out, code := p.Ctl("disk", "add", disk.Dir+"/b"); code != 4 || !strings.Contains(out, "same file system") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

// Disks from a shop come with exFAT or NTFS. They can store blocks, but no data directory.
func TestForeignFileSystemsAreOnlyFurtherDisks(t *testing.T) {
	harness.Parallel(t)
	testenv.Need(t, testenv.Mounts)
	harness.NeedProgram(t, "mkfs.exfat", "exfatprogs")
	harness.NeedProgram(t, "mount.exfat-fuse", "exfat-fuse")
	harness.NeedProgram(t, "mkntfs", "ntfs-3g")
	for missingFeature, mountScript := range map[string]string{
		"sockets": "mkfs.exfat image && mount -t exfat-fuse -o loop image disk",
		"keys":    "mkntfs -FQ image && mount -t ntfs-3g -o loop image disk",
	} {
		dir := t.TempDir()
		harness.Shell(t, dir, "mkdir disk && truncate -s 300M image && "+mountScript)
		t.Cleanup(func() { harness.Shell(t, dir, "umount -l disk") })

		for _, verb := range []string{"doctor", "up"} {
			out, err := exec.Command(harness.Program("dfsd"), verb, "--data", dir+"/disk/data", "--no-mount",
				"--plane", "off", "--http", "off", "--no-beacon", "--listen", "127.0.0.1:0").CombinedOutput()
			if text := string(out); err == nil || !strings.Contains(text, missingFeature) ||
				!strings.Contains(text, "disk add") {
				t.Fatalf("%s: %v: %s", verb, err, out)
			}
		}

		dev := exec.Command(harness.Program("dfsd"), "dev", "--dir", dir+"/disk/run", "--trust-own-tasks")
		out, err := dev.CombinedOutput()
		if text := string(out); err == nil || !strings.Contains(text, missingFeature) ||
			!strings.Contains(text, "RUN=DIR") {
			t.Fatalf("dev: %v: %s", err, out)
		}

		p := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
		ctlOK(t, p, "disk", "add", dir+"/disk")
	}
}
