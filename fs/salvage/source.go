package salvage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/blockstore/crypt"
	"dfs/blockstore/dirlock"
	"dfs/blockstore/disk"
	"dfs/blockstore/disks"
	"dfs/blockstore/segment"
	"dfs/cluster/checkpoint"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cluster/raft"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// sourceDir is a data directory, or what is left of it.
type sourceDir struct {
	path           string
	info           fs.FileInfo
	locks          []*dirlock.Lock
	cluster        identity.ClusterID // zero: unknown
	peer           cluster.PeerID     // zero: unknown
	keys           *identity.Identity // nil: lost or locked
	identityLocked bool
	damagedStates  map[string]bool // states that have failed their checks

	keysOnly   bool               // path is a copy of identity/ itself
	checkpoint *checkpoint.Header // not nil: path is a folder on a further disk, and has only this checkpoint

	epoch      cluster.Epoch
	knowsEpoch bool
}

var (
	dataDirEntries = []string{"blocks", "state", "log", "checkpoint", "identity"}
	lockFiles      = []string{"up.lock", "serve.lock", "log/LOCK", "blocks/LOCK", "state/LOCK"}
)

func (s *sourceDir) join(name ...string) string { return filepath.Join(s.path, filepath.Join(name...)) }

func (s *sourceDir) identity() identity.DamagedKeyFileReader {
	dir := s.join("identity")
	if s.keysOnly {
		dir = s.path
	}
	return identity.DamagedKeyFileReader{Path: dir, Read: disk.ReadOnlyDir(dir).ReadFile}
}

// cipher returns the cipher of the log, the checkpoint and the journal, or nil.
func (s *sourceDir) cipher() *crypt.LocalCipher {
	if s.keys == nil {
		return nil
	}
	return crypt.NewLocalCipher(s.keys.LocalKey())
}

func (s *sourceDir) release() {
	for _, l := range s.locks {
		l.Release()
	}
}

// findSources checks that the directories are those of stopped peers of one cluster, and keeps the peers from starting.
func (r *salvageRun) findSources() error {
	var clusters []string
	var id identity.ClusterID
	mixedClusters := false
	for _, path := range r.opts.Data {
		if filepath.Base(path) == disks.Folder && !hasAny(path, "blocks", disks.Folder) {
			path = filepath.Dir(filepath.Clean(path))
		}
		if hasAny(path, disks.Folder) {
			if err := r.addDisk(path); err != nil {
				return err
			}
			if !hasAny(path, dataDirEntries...) {
				continue
			}
		}

		s, err := newSourceDir(path)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(r.peers, func(o *sourceDir) bool { return os.SameFile(o.info, s.info) }) {
			continue
		}

		r.peers = append(r.peers, s)
		if err := s.lockShared(); err != nil {
			return err
		}
		if !s.cluster.IsZero() {
			mixedClusters = mixedClusters || (!id.IsZero() && id != s.cluster)
			id = s.cluster
			clusters = append(clusters, fmt.Sprintf("%s is of %s (%.8s)", path, id.Name(), id))
		}
	}

	if len(r.peers) == 0 && len(r.namedDisks) > 0 {
		return fault.Advise(fault.New(op, fault.NotExist,
			"%s is an additional disk, which cannot be read without a key",
			r.namedDisks[0]), "%s", disks.SalvageAdvice(r.namedDisks, r.localMember(), r.opts.To))
	}
	if mixedClusters {
		return fault.Advise(fault.New(op, fault.Conflict, "the directories belong to different clusters: %s",
			strings.Join(clusters, ", ")), "salvage each cluster into a directory of its own")
	}

	r.cluster = id
	if !id.IsZero() {
		r.report.Cluster = id.Name()
	}
	return nil
}

// localMember returns Options.LocalPeer if it belongs to the cluster of the first disk, or else "".
func (r *salvageRun) localMember() string {
	store, err := segment.ReadIdentity(disk.ReadOnlyDir(filepath.Join(r.namedDisks[0], disks.Folder)))
	local := sourceDir{path: r.opts.LocalPeer}
	if err != nil || local.identity().Cluster() != store.Cluster {
		return ""
	}
	return local.path
}

func newSourceDir(path string) (*sourceDir, error) {
	s := &sourceDir{path: path, damagedStates: map[string]bool{}}
	entries, err := disk.ReadOnlyDir(path).Entries()
	if err == nil {
		s.info, err = os.Stat(path)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, fault.Advise(fault.WrapKind(op, fault.Permission, err),
			"run it as the owner of %s, or as root", path)
	}
	isPart := func(e fs.DirEntry) bool { return slices.Contains(dataDirEntries, e.Name()) }
	if err == nil && !slices.ContainsFunc(entries, isPart) {
		s.keysOnly = hasAny(path, "key.pem")
		if !s.keysOnly {
			err = fmt.Errorf("%s has none of %s", path, strings.Join(dataDirEntries, ", "))
		}
	}
	if err != nil {
		return nil, fault.Advise(fault.WrapKind(op+": no data directory", fault.NotExist, err),
			"name the directories that the peers had as --data")
	}

	// Parts with a sum come last, so that they overrule cluster.json.
	s.cluster = s.identity().Cluster()
	s.epoch, s.knowsEpoch = s.identity().Epoch()
	if store, err := segment.ReadIdentity(disk.ReadOnlyDir(s.join("blocks"))); err == nil {
		s.cluster = store.Cluster
		s.peer, _ = cluster.ParsePeerID(store.Owner) // old stores name no owner
	}
	if name, peer, err := raft.OwnerOf(s.join("log")); err == nil && !peer.IsZero() {
		s.peer = peer
		if id, err := identity.ParseClusterID(name); err == nil {
			s.cluster = id
		}
	}
	return s, nil
}

// lockShared refuses the directory of a running peer, whose files change while they are read.
func (s *sourceDir) lockShared() error {
	for _, name := range lockFiles {
		l, err := dirlock.Share(s.join(name))
		if errors.Is(err, fault.Busy) {
			return fault.Advise(fault.New(op, fault.Busy, "the peer in %s still runs", s.path),
				"dfsd stop --data %s", s.path)
		}
		if err == nil { // a lock file that is lost protects nothing
			s.locks = append(s.locks, l)
		}
	}
	return nil
}

// loadKeys reads the identities. A source whose log belongs to the identity in another source gets that one.
func (r *salvageRun) loadKeys() error {
	var identities []*identity.Identity
	failures := map[*sourceDir]error{}
	for _, s := range r.peers {
		var fatal error
		s.keys, failures[s] = s.identity().Keys(r.cluster, func(slots keylock.Slots) (k keylock.Key, err error) {
			err = fault.Locked
			if r.opts.Unlock != nil {
				k, err = r.opts.Unlock(s.path, slots)
			}
			s.identityLocked = errors.Is(err, fault.Locked)
			if !s.identityLocked {
				fatal = err
			}
			return k, err
		})
		if fatal != nil {
			return fatal
		}
		if s.keys != nil {
			identities = append(identities, s.keys)
		}
	}

	for _, s := range r.peers {
		if i := slices.IndexFunc(identities, func(id *identity.Identity) bool { return id.ID() == s.peer }); i >= 0 {
			s.keys = identities[i]
			s.identityLocked = false
		}
		switch {
		case s.identityLocked:
			r.report.addNote("the identity in %s is locked, so its encrypted metadata is not used", s.path)
		case s.keys == nil:
			r.report.addNote("%s has no usable identity, so its encrypted metadata is not used: %v", s.path,
				failures[s])
		case s.peer.IsZero():
			s.peer = s.keys.ID()
		}
	}
	return nil
}

// sourcesByEpoch returns the sources of the metadata, grouped by epoch, the newest first. A source of unknown epoch is
// in every group. That does no harm, because the log indexes of two epochs are far apart.
func (r *salvageRun) sourcesByEpoch() ([][]*sourceDir, error) {
	if r.opts.MetadataFrom != "" {
		s, err := r.chosenSource()
		return [][]*sourceDir{{s}}, err
	}

	r.findCheckpoints()
	sources := slices.Concat(r.peers, r.checkpoints)
	var epochs []cluster.Epoch
	for _, s := range sources {
		if s.knowsEpoch && !slices.ContainsFunc(epochs, s.epoch.Same) {
			epochs = append(epochs, s.epoch)
		}
	}
	if len(epochs) == 0 {
		return [][]*sourceDir{sources}, nil
	}

	slices.SortFunc(epochs, func(a, b cluster.Epoch) int {
		if a.Number != b.Number {
			return int(b.Number) - int(a.Number)
		}
		return b.Began.Compare(a.Began)
	})

	var groups [][]*sourceDir
	for _, e := range epochs {
		groups = append(groups, slices.DeleteFunc(slices.Clone(sources), func(s *sourceDir) bool {
			return s.knowsEpoch && !s.epoch.Same(e)
		}))
	}
	return groups, nil
}

// chosenSource returns Options.MetadataFrom, with the keys of the data directory that it is in.
func (r *salvageRun) chosenSource() (*sourceDir, error) {
	for _, dir := range r.furtherDirs {
		info, err := os.Stat(dir)
		switch from := r.opts.MetadataFrom; {
		case err != nil:
		case isInside(from, info):
			return r.checkpointIn(from)
		case isInside(filepath.Join(from, disks.Folder), info) && !hasAny(from, "log", "state", "checkpoint"):
			return r.checkpointIn(dir)
		}
	}

	s, err := newSourceDir(r.opts.MetadataFrom)
	if err != nil {
		return nil, err
	}
	for _, owner := range r.peers {
		if isInside(s.path, owner.info) {
			s.keys = owner.keys
			s.identityLocked = owner.identityLocked
			s.peer = owner.peer
			return s, nil
		}
	}
	return nil, fault.Advise(fault.New(op, fault.Invalid, "%s is in none of the data directories", s.path),
		"name its data directory as an argument too")
}

// isInside reports whether path, which need not exist, is the directory dir or is below it.
func isInside(path string, dir fs.FileInfo) bool {
	path, _ = filepath.Abs(path) // without a current directory, nothing can be made there either
	for {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			path = real
		}
		if info, err := os.Stat(path); err == nil && os.SameFile(info, dir) {
			return true
		}
		if path == filepath.Dir(path) {
			return false
		}
		path = filepath.Dir(path)
	}
}
