package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/blockstore/disks"
	"dfs/integration/harness"
)

func TestStatusGivesBoundsWhileADiskIsAway(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--plane", "off", "--capacity", "8M"}})
	first := c.Peer(1)
	second := c.Peer(2)
	disk := t.TempDir()
	ctlOK(t, first, "disk", "add", disk+":64M")
	ctlOK(t, second, "disk", "add", t.TempDir()+":64M")

	for i := range 20 {
		eventually(t, "a write", func() error {
			return writeSynced(first.Path(fmt.Sprint(i)), seededBytes(uint64(i), 1<<20))
		})
	}
	ctlOK(t, first, "wait", "durable", first.Mount)

	awaitOutput := func(want string, args ...string) {
		eventually(t, want, func() error {
			if out, code := first.Ctl(args...); !strings.Contains(out, want) {
				return fmt.Errorf("exit code %d: %s", code, out)
			}
			return nil
		})
	}

	first.Terminate()
	store := filepath.Join(disk, disks.Folder)
	must(t, os.Rename(store, store+".away"))
	first.Restart()
	awaitOutput("up to 21.0 MB depends on peer-2 alone", "status")
	awaitOutput("missing with a disk are not counted yet", "status")
	awaitOutput("disk that is offline", "wait", "durable", first.Mount, "--timeout", "1s")

	second.Terminate()
	awaitOutput("up to 21.0 MB cannot be read now", "status")
	must(t, os.Rename(store+".away", store))
	waitUntil(t, "exact figures", func() bool {
		r := first.Status().Repair
		return !r.Uncounted && r.UnreadableBytes == 0
	})
}
