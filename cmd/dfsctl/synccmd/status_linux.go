package synccmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"

	"dfs/cluster/people/nss"
	"dfs/cmd/internal/copying/syncer"
)

const listTimeout = 2 * time.Second

// listings keeps status --watch from blocking one more thread at each refresh.
var listings singleflight.Group

// ReadOverview returns the state of this user's folders. Under sudo, it adds those of the user who called sudo.
func ReadOverview(ctx context.Context) SyncedFoldersStatus {
	return readOverview(ctx, sudoUserHome())
}

// sudoUserHome returns the home directory of the user for whom sudo runs this process as root, or "".
func sudoUserHome() string {
	name := os.Getenv("SUDO_USER")
	if name == "" || os.Geteuid() != 0 {
		return ""
	}
	account, err := nss.Lookup(name)
	if err != nil {
		return ""
	}
	return account.HomeDir
}

// readOverview returns the state of the folders of this user, and of the user with otherHome, which may be "".
func readOverview(ctx context.Context, otherHome string) (overview SyncedFoldersStatus) {
	var stores []syncer.FolderStore
	if store, err := syncer.UserStore(); err == nil { // without a home there are no folders
		stores = append(stores, store)
	}
	if filepath.IsAbs(otherHome) {
		stores = append(stores, syncer.StoreInHome(otherHome))
	}

	for _, store := range stores {
		folders, err := listFolders(ctx, store)
		if err != nil && !errors.Is(err, fs.ErrPermission) { // after su, HOME may be that of another user
			overview.Problem = err.Error()
		}
		for _, f := range folders {
			// With sudo -E, both stores are the same.
			if !slices.ContainsFunc(overview.Folders, func(s syncer.FolderStatus) bool { return s.ID == f.ID }) {
				overview.Folders = append(overview.Folders, store.Report(ctx, f))
			}
		}
	}
	return overview
}

// listFolders has a time limit, because a home directory may be on the drive whose outage status must explain.
func listFolders(ctx context.Context, store syncer.FolderStore) ([]syncer.FolderConfig, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()

	select {
	case result := <-listings.DoChan(store.Dir(), func() (any, error) { return store.Folders() }):
		return result.Val.([]syncer.FolderConfig), result.Err
	case <-ctx.Done():
		return nil, fmt.Errorf("cannot read %s in time", store.Dir())
	}
}
