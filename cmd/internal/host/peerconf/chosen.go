package peerconf

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"dfs/cluster/identity"
	"dfs/cmd/internal/host/mounttab"
)

// autoSelectedPeer is the peer that dfsctl has selected for a command, because the user has named none.
type autoSelectedPeer struct {
	findDataDir   func() (string, error)
	chosenByMount bool
}

// selectedPeerContextKey is the context key of the choice.
type selectedPeerContextKey struct{}

// IsPeerNamed reports whether the user has named a peer, by flag or variable.
func IsPeerNamed(c *cobra.Command) bool {
	return c.Flags().Changed("data") || os.Getenv("DFS_DATA") != ""
}

// ChoosePeer records how to find the data directory of the peer for c. find runs at most once, and only if the command
// calls ChosenData.
func ChoosePeer(c *cobra.Command, find func() (string, error)) {
	c.SetContext(context.WithValue(c.Context(), selectedPeerContextKey{},
		autoSelectedPeer{findDataDir: sync.OnceValues(find)}))
}

// ChooseMount selects the peer that serves m, unless the user has named a peer or an earlier mount has selected one.
func ChooseMount(c *cobra.Command, m mounttab.Mount) {
	if earlier, _ := c.Context().Value(selectedPeerContextKey{}).(autoSelectedPeer); !earlier.chosenByMount {
		find := func() (string, error) { return m.Data, nil }
		c.SetContext(context.WithValue(c.Context(), selectedPeerContextKey{},
			autoSelectedPeer{findDataDir: find, chosenByMount: true}))
	}
}

// ChosenData returns the data directory of the peer that the user or dfsctl has selected. It fails if
// that peer does not pass CheckVersion.
func ChosenData(c *cobra.Command) (string, error) {
	data, err := findChosenData(c)
	if err != nil {
		return "", err
	}
	return data, CheckVersion(cmp.Or(c.Context(), context.Background()), data)
}

func findChosenData(c *cobra.Command) (string, error) {
	if ctx := c.Context(); ctx != nil && !IsPeerNamed(c) {
		if chosen, ok := ctx.Value(selectedPeerContextKey{}).(autoSelectedPeer); ok {
			return chosen.findDataDir()
		}
	}
	return ResolveData(c.Flags(), os.LookupEnv)
}

// SameCluster reports whether the peers in these data directories are members of one cluster. It is false if this user
// cannot read one of them.
func SameCluster(dirs ...string) bool {
	clusters := map[identity.ClusterID]bool{}
	for _, data := range dirs {
		id, _, err := identity.Dir{Path: filepath.Join(data, "identity")}.Cluster()
		if err != nil {
			return false
		}
		clusters[id] = true
	}
	return len(clusters) == 1
}

// AbsolutePath is filepath.Abs, except that ".." after a symbolic link means the parent of its target, as in the
// kernel. The name of the current directory may contain such a link, too.
func AbsolutePath(path string) (string, error) {
	if runtime.GOOS == "windows" || !strings.Contains("/"+path+"/", "/../") {
		return filepath.Abs(path)
	}
	if !filepath.IsAbs(path) {
		current, err := os.Getwd()
		if err != nil {
			return "", err
		}
		path = current + "/" + path
	}

	end := strings.LastIndex(path+"/", "/../") + len("/..")
	if dir, err := filepath.EvalSymlinks(path[:end]); err == nil {
		return filepath.Join(dir, path[end:]), nil
	}
	return filepath.Clean(path), nil // it may lead through a directory in the trash
}

// ResolveParent follows symbolic links in the directory of path, but not in its last element. The directory need
// not exist.
func ResolveParent(path string) string {
	parent := filepath.Dir(path)
	dir, err := filepath.EvalSymlinks(parent)
	if errors.Is(err, os.ErrNotExist) && parent != path {
		dir = ResolveParent(parent)
	} else if err != nil {
		return path
	}
	return filepath.Join(dir, filepath.Base(path))
}
