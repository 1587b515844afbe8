package node

import (
	"dfs/blockstore/cache"
	"dfs/blockstore/crypt"
	"dfs/cluster/member"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/fs/drive"
	"dfs/fs/rewrite"
	"dfs/fs/vfs"
)

// openMount opens the cache and the mount. With a size of 0 the cache only deletes the files that it had.
func (n *Node) openMount() (err error) {
	n.cache = cache.Open(cache.Options{
		Dir:   n.data.PartPath("cache"),
		Size:  n.cfg.Cache,
		Key:   crypt.CacheKey(n.id.LocalKey()),
		Spare: n.data.SpareForCache,
		Log:   n.log,
	})
	n.logWaiter = &drive.LogReplicaWaiter{
		Log:     n.store.Group,
		Members: n.roster.View,
		TailOf:  n.epochs.TailOf,
		Silent:  n.net.IsSilent,
		Loaded:  n.net.IsLoaded,
		CutOff:  n.store.CutOff.Err,
		Stretch: n.net.ScaleTimeout,
	}

	deps := drive.MountDeps{
		Config:  n.cfg.mountConfig(),
		Early:   n.earlyMount,
		ID:      n.id,
		Data:    n.data,
		Log:     n.log,
		Events:  n.events,
		Net:     n.net,
		Roster:  n.roster,
		Members: n.Membership,
		Store:   n.store,
		Logs:    n.logWaiter,
		Pool:    n.pool,
		Started: &n.started,
		Recalls: &drive.Recaller{Self: n.id.ID(), Net: n.net, Store: n.store, Roster: n.roster},
	}
	n.store.RecallTree = deps.Recalls.RecallTree
	if n.cfg.Cache > 0 {
		deps.Cache = n.cache
	}

	n.mounted, err = drive.OpenMount(deps, vfs.Options{
		Now:          n.cfg.Machine.Now,
		Committing:   n.cfg.Machine.Committing,
		Describe:     n.cfg.Machine.Describe,
		Fragmented:   cyclicDependencyProxy{n}.onFragmented,
		FragmentsMax: rewrite.FragmentsMax,
		Inline:       member.InlinePolicy(n.keys, n.state.Disk.Encrypted),
		SecureNames:  n.logWaiter.SecureNames,
		HasOneVoter:  n.logWaiter.HasOneVoter,
		CheckLayout:  driveadmin.LayoutLimit{Roster: n.roster, Users: n.cfg.IDs.Users}.CheckAttribute,
		LayoutSet:    n.AdminAuditLogger.RecordLayoutSet,
	})
	return err
}
