package delegate_test

import (
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
)

func TestMoveInDelegatedDirectoryKeepsItsTimeUntilItIsLogged(t *testing.T) {
	for name, crashes := range map[string]bool{"from the queue": false, "from the journal": true} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				dir := t.TempDir()
				mount := newMount(t, dir)
				_, err := mount.log.Local.Apply(t.Context(), meta.SetTrashRetention{Dir: meta.Root, Keep: 3600})
				must(t, err)
				tree := mount.startJournaledTree(t)
				mount.log.setPaused(true)
				mkdir(t, tree, "site.new")
				time.Sleep(time.Millisecond)

				began := meta.Time(time.Now().UnixNano())
				must(t, tree.Rename("site.new", "site"))
				ended := meta.Time(time.Now().Add(time.Microsecond).UnixNano())

				time.Sleep(100 * time.Millisecond)
				if crashes {
					mount = mount.startSuccessor(dir)
					replayJournal(t, mount, mount.leftovers)
				} else {
					mount.log.setPaused(false)
					must(t, mount.manager.WaitLogged(t.Context()))
				}

				v := meta.NewView(mount.log.Machine().At(0))
				defer v.Close()
				var got meta.Time
				must(t, v.EachMove(func(r meta.MoveRecord) (bool, error) {
					got = r.Time
					return true, nil
				}))
				if got < began || got > ended {
					t.Errorf("it has moved at %d, want %d to %d", got, began, ended)
				}
			})
		})
	}
}
