package delegate_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// runRequestsToHolder makes requests about a directory of another mount, which answers recalls with the given function.
func runRequestsToHolder(t *testing.T, answer func(giveUp func() error) error, check func(*testing.T, error)) {
	for name, request := range map[string]func(context.Context, *vfs.FS, meta.Ino) error{
		"attributes": func(ctx context.Context, fs *vfs.FS, dir meta.Ino) error {
			_, err := fs.Opendir(ctx, dir)
			return err
		},
		"names": func(ctx context.Context, fs *vfs.FS, dir meta.Ino) error {
			_, err := fs.Lookup(ctx, dir, "name", nil)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				drive := fstest.NewDrive(t, vfs.Options{})
				dir, err := drive.Meta.Apply(ctx,
					meta.Create{Dir: meta.Root, Name: "d", Type: meta.Dir, Delegate: true})
				if err != nil {
					t.Fatal(err)
				}

				recall := func(ctx context.Context, _ uint64, ino meta.Ino) error {
					return answer(func() error { return drive.FS.AnswerRecall(ctx, ino) })
				}
				check(t, request(ctx, drive.Join(vfs.Options{Recall: recall, RecallWait: time.Hour}), dir.Inode.Ino))
			})
		})
	}
}

func TestListingEndsIfTheHolderDeniesItsDelegation(t *testing.T) {
	runRequestsToHolder(t, func(func() error) error { return nil }, func(t *testing.T, err error) {
		if err == nil || !strings.Contains(err.Error(), "differs") {
			t.Errorf("%v, want an error about different metadata", err)
		}
	})
}

func TestListingAwaitsASlowHolder(t *testing.T) {
	tries := 0
	runRequestsToHolder(t, func(giveUp func() error) error {
		tries++
		if tries%2000 != 0 {
			return fault.Timeout
		}
		return giveUp()
	}, func(t *testing.T, err error) {
		if err != nil {
			t.Error(err)
		}
	})
}
