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
	a := c.Peer(1)
	b := c.Peer(2)
	disk := t.TempDir()
	ctlOK(t, a, "disk", "add", disk+":64M")
	ctlOK(t, b, "disk", "add", t.TempDir()+":64M")

	for i := range 20 {
		eventually(t, "a write", func() error {
			return writeSynced(a.Path(fmt.Sprint(i)), seededBytes(uint64(i), 1<<20))
		})
	}
	ctlOK(t, a, "wait", "durable", a.Mount)

	awaitOutput := func(want string, args ...string) {
		eventually(t, want, func() error {
			if out, code := a.Ctl(args...); !strings.Contains(out, want) {
				return fmt.Errorf("exit code %d: %s", code, out)
			}
			return nil
		})
	}

	a.Terminate()
	store := filepath.Join(disk, disks.Folder)
	must(t, os.Rename(store, store+".away"))
	a.Restart()
	awaitOutput("up to 21.0 MB depends on peer-2 alone", "status")
	awaitOutput("missing with a disk are not counted yet", "status")
	awaitOutput("disk that is away", "wait", "durable", a.Mount, "--timeout", "1s")

	b.Terminate()
	awaitOutput("up to 21.0 MB cannot be read now", "status")
	must(t, os.Rename(store+".away", store))
	waitUntil(t, "exact figures", func() bool { r := a.Status().Repair; return !r.Uncounted && r.UnreadableBytes == 0 })
}
