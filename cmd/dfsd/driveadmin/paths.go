package driveadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/check"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/fs/upkeep"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/plural"
	"dfs/net/progress"
)

// recallRetryDelay is the pause before the state is checked again, after another mount was asked to end a delegation.
const recallRetryDelay = 10 * time.Millisecond

const catchUpTimeout = 2 * time.Second

// WithInode runs fn on the newest state, with the inode at the end of path. If an inode on the path is delegated to
// another mount, that mount must first end the delegation. An ordinary user must have the right to search the path.
func (svc *FileAdminService) WithInode(
	ctx context.Context, path string, fn func(*meta.StateView, meta.Inode) error,
) error {
	return svc.withInodeAs(ctx, access.Actor(ctx, svc.IDs, svc.Roster.Role()), path, fn)
}

// withInodeAs is WithInode for a user, who must have the right to search the directories on the way.
func (svc *FileAdminService) withInodeAs(
	ctx context.Context, user access.User, path string, fn func(*meta.StateView, meta.Inode) error,
) error {
	for caughtUp := false; ; {
		if svc.Delegations != nil {
			if err := svc.Delegations.WaitLogged(ctx); err != nil {
				return err
			}
		}

		v, err := svc.Store.NewestFullView()
		if err != nil {
			return err
		}

		inode, err := access.ResolvePath(user.View(v), path, svc.isOwnDelegation)
		if err == nil && (inode.DelegatedTo == 0 || svc.isOwnDelegation(inode)) {
			err = fn(v, inode)
			v.Close()
			return err
		}
		v.Close()

		// Another machine may just have created the name, so the lookup is repeated once after catching up.
		if errors.Is(err, fault.NotExist) && !caughtUp {
			svc.catchUp(ctx)
			caughtUp = true
			continue
		}

		if err == nil {
			err = svc.recallDelegation(ctx, inode)
		}
		if err != nil {
			return err
		}
	}
}

// catchUp waits for changes that have returned on other machines. They wait only until this mount has dropped its
// caches, and not until the state has them. A peer that is cut off goes on with the state that it has.
func (svc *FileAdminService) catchUp(ctx context.Context) {
	if svc.Store.Group.Status().Leader.IsZero() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, svc.Net.ScaleTimeout(catchUpTimeout))
	defer cancel()
	_ = svc.Store.Barrier(ctx)
}

// catchUpUnmounted is catchUp on a peer without a mount, for which no change waits at all.
func (svc *FileAdminService) catchUpUnmounted(ctx context.Context) {
	if svc.FS == nil {
		svc.catchUp(ctx)
	}
}

// isOwnDelegation reports whether an inode is delegated to this daemon's own mount. If so, the state has all its
// flushed changes after a call of WaitLogged.
func (svc *FileAdminService) isOwnDelegation(i meta.Inode) bool {
	return svc.FS != nil && i.DelegatedTo == svc.Session.ID.Load()
}

// recallDelegation makes a mount end its delegation of an inode. After nil, the caller should check the state again.
func (svc *FileAdminService) recallDelegation(ctx context.Context, i meta.Inode) error {
	if err := svc.RequireQuorum("ask another machine for its changes"); err != nil {
		return err
	}
	recallCtx, cancel := progress.WithIdleTimeout(ctx, svc.Net.ScaleTimeout(catchUpTimeout))
	defer cancel()
	_ = svc.Recall(recallCtx, i.DelegatedTo, i.Ino) // the delegations of a dead mount end with its lease
	if !clock.Sleep(ctx, recallRetryDelay) {
		return fault.WrapKind("look at inode", fault.Timeout, ctx.Err())
	}
	return nil
}

// Undelegate returns when none of the inodes is delegated to any mount.
func (svc *FileAdminService) Undelegate(ctx context.Context, inos ...meta.Ino) error {
	for len(inos) > 0 {
		v := svc.Store.FullView(0)
		inode, err := v.Stat(inos[0])
		v.Close()
		switch {
		case err != nil || inode.DelegatedTo == 0:
			inos = inos[1:]
			err = access.IgnoreNotExist(err)
		case svc.isOwnDelegation(inode):
			err = svc.FS.AnswerRecall(ctx, inode.Ino)
		default:
			err = svc.recallDelegation(ctx, inode)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// RequireQuorum returns an error if the log cannot grow. Unlike Store.CutOff, it also does so while the mount rests.
func (svc *FileAdminService) RequireQuorum(op string) error {
	s := svc.Store.Group.Status()
	absent := slices.DeleteFunc(slices.Clone(s.Voters), func(p cluster.PeerID) bool { return !svc.isSilent(p) })
	if !s.Leader.IsZero() || 2*len(absent) < len(s.Voters) {
		return nil
	}
	err := svc.Store.CutOff.Err() // it names the voters, and its kind follows --when-cut-off
	if err == nil {
		err = fault.Advise(fault.New(op, fault.CutOff, "too few voters answer"),
			"dfsctl status shows which are offline")
	}
	return err
}

// Stat implements admin.ManagedPeer.
func (svc *FileAdminService) Stat(ctx context.Context, path string) (stat admin.FileStat, err error) {
	svc.catchUpUnmounted(ctx)
	err = svc.WithInode(ctx, path, func(v *meta.StateView, inode meta.Inode) error {
		extents, err := v.ExtentCount(inode.Ino)
		if err != nil {
			return err
		}
		blocks, err := v.Blocks(inode)
		if err != nil {
			return err
		}
		stat = admin.FileStat{
			Extents: extents,
			Path:    path,
			Ino:     uint64(inode.Ino),
			Type:    access.TypeName(inode.Type),
			Mode:    fmt.Sprintf("%04o", inode.Mode),
			UID:     svc.IDs.Users.Here(inode.UID),
			GID:     svc.IDs.Groups.Here(inode.GID),
			Nlink:   inode.Nlink,
			Size:    inode.Size,
			Blocks:  blocks,
			Mtime:   time.Unix(0, int64(inode.Mtime)).UTC(),
			Ctime:   time.Unix(0, int64(inode.Ctime)).UTC(),
			Changed: inode.Changed,
			Written: inode.DataGen,
			Layout:  svc.describeLayout(inode.Layout),
		}
		return nil
	})
	return stat, err
}

// describeLayout describes a requested layout, and what it means with the present number of members that store.
func (svc *FileAdminService) describeLayout(layout placement.Layout) admin.Layout {
	commit := ""
	if layout.CommitClose {
		commit = admin.CommitClose
	}
	return admin.Layout{
		Commit:     commit,
		Note:       svc.unfulfilledNote(layout),
		Copies:     placement.TargetCopies(layout, len(svc.Roster.Storing())),
		UnitBlocks: int(layout.Unit()),
		Policy:     string(layout.PolicyName()),
		Zones:      int(layout.Zones),
		Data:       max(int(layout.Data), 1),
		Parity:     int(layout.Parity),
		Text:       layout.String(),
	}
}

// unfulfilledNote describes the part of a requested layout that the present members cannot provide, or returns "". Root
// and the peer's owner may set the layout anyway, because more members may join.
func (svc *FileAdminService) unfulfilledNote(layout placement.Layout) string {
	checker := placement.RedundancyCheckerFor(svc.Roster.View())
	nearPeers := checker.MemberCount()
	farPeers := len(checker.FarMembers())
	var notes []string
	if staysOffFarPeers(checker, layout) {
		notes = append(notes, "this layout keeps the data from peers with --copy-later")
	}
	if want := int(layout.Copies); want > nearPeers+farPeers {
		notes = append(notes, fmt.Sprintf("%s can hold %d of %d copies: what is written stays degraded until more join",
			plural.Count(nearPeers+farPeers, "peer", "peers"), nearPeers+farPeers, want))
	}
	if want := int(layout.Data) + int(layout.Parity); layout.IsStriped() && want > nearPeers {
		notes = append(notes, fmt.Sprintf("%s cannot hold %d shards: what is written stays replicated until more join",
			plural.Count(nearPeers, "peer", "peers"), want))
	}
	if want, zones := int(layout.Zones),
		placement.RedundancyCheckerFor(placement.TreatFarAsNear(svc.Roster.View())).ZoneCount(); want >
		zones {
		notes = append(notes, fmt.Sprintf("the peers lie in %d of %d zones: copies share zones until others join",
			zones, want))
	}
	return strings.Join(notes, "; ")
}

// Layout implements admin.LayoutHandler.
func (svc *FileAdminService) Layout(ctx context.Context, path string) (l admin.Layout, err error) {
	svc.catchUpUnmounted(ctx)
	err = svc.WithInode(ctx, path, func(v *meta.StateView, i meta.Inode) error {
		l = svc.describeLayout(i.Layout)
		return errors.Join(svc.addWriteBackRule(&l, v, i.Ino), addTrashRule(&l, v, i))
	})
	return l, err
}

// SetLayout implements admin.LayoutHandler. New files and directories in it get the whole layout. Existing ones follow
// its number of copies or shards: see meta.PropagateLayout.
func (svc *FileAdminService) SetLayout(ctx context.Context, path, text string) (admin.Layout, error) {
	svc.catchUp(ctx) // the path may just have got another directory

	var set meta.SetAttr
	var rule *meta.SetTrashRetention
	var writeBack *meta.SetWriteBack
	commit, text := cutWriteBack(text)
	layoutText := text
	user := access.Actor(ctx, svc.IDs, svc.Roster.Role())
	err := svc.withInodeAs(ctx, user, path, func(v *meta.StateView, inode meta.Inode) (err error) {
		if err := user.CheckOwner("layout set", path, inode.UID); err != nil {
			return err
		}
		if inode.Ino.InSnapshot() {
			return fault.Advise(fault.New("layout set", fault.ReadOnly, "%q lies in a snapshot", path),
				"the same command with the path that it has outside of %s", meta.SnapshotsName)
		}
		if inode.Type != meta.Dir {
			return fault.New(path, fault.NotDir,
				"a layout is a directory's, for the files in it")
		}

		set = meta.SetAttr{Ino: inode.Ino, Mask: meta.SetLayout, Time: meta.Time(time.Now().UnixNano())}
		set.Layout = inode.Layout
		if rule, layoutText, err = trash.CutRule(inode.Ino, text); err == nil && (rule == nil || layoutText != "") {
			set.Layout, err = inode.Layout.With(layoutText)
		}
		if err == nil {
			writeBack, err = writeBackOpFor(v, inode, commit)
		}
		if err != nil {
			return err
		}
		if writeBack != nil && set.Layout == inode.Layout && !strings.Contains(layoutText, ",") {
			layoutText = "" // setting the layout would end this mount's delegation, and pause new ones
		}
		return LayoutLimit{Roster: svc.Roster}.check(admin.CallerOf(ctx), inode.Layout, set.Layout)
	})

	if err == nil && writeBack != nil {
		_, err = svc.Store.Apply(ctx, *writeBack)
	}
	if err == nil && rule != nil {
		err = svc.setTrashRule(ctx, *rule)
	}
	if err == nil && layoutText != "" {
		_, err = svc.setAttr(ctx, set)
	}
	if err != nil {
		return admin.Layout{}, err
	}

	layout := svc.describeLayout(set.Layout)
	v := svc.Store.FullView(0)
	defer v.Close()
	if dir, statErr := v.Stat(set.Ino); statErr == nil {
		err = errors.Join(svc.addWriteBackRule(&layout, v, dir.Ino), addTrashRule(&layout, v, dir),
			noteMissingExemption(&layout, v, dir.Ino, commit))
	}
	if rule != nil && !strings.Contains(layout.Text, "trash=") {
		layout.Text += ",trash=" + layout.Trash
	}
	return layout, err
}

// Where returns all pages of WhereFrom. It makes every peer read its replicas of every extent.
func (svc *FileAdminService) Where(ctx context.Context, path string) (admin.Where, error) {
	return admin.MergeWherePages(func(from int64) (admin.Where, error) { return svc.WhereFrom(ctx, path, from) })
}

// Limits of one page of Where.
const (
	wherePage       = 16 << 10               // extents
	whereTries      = 5                      // attempts to ask a peer
	whereRetryDelay = 200 * time.Millisecond // pause between them, because a broken link is being restored
	// time limit for the logs of other peers, which have the bytes of tiny files
	whereLogsTimeout = 5 * time.Second
)

// peerReplicaQueryBatch has the questions to one peer. The pieces of one extent share a question.
type peerReplicaQueryBatch struct {
	extents []blockstore.ID // in the order of the file, which suits the disks
	pieces  map[blockstore.ID][]replicaSpanQuery
}

// replicaSpanQuery is a piece of a file on one peer.
type replicaSpanQuery struct {
	span   blockstore.Span
	answer *admin.Replica
}

func (q *peerReplicaQueryBatch) add(id blockstore.ID, piece replicaSpanQuery) {
	if q.pieces[id] == nil {
		q.extents = append(q.extents, id)
	}
	q.pieces[id] = append(q.pieces[id], piece)
}

// WhereFrom implements admin.ReplicaHandler.
func (svc *FileAdminService) WhereFrom(ctx context.Context, path string, from int64) (where admin.Where, err error) {
	svc.catchUpUnmounted(ctx)
	err = svc.WithInode(ctx, path, func(v *meta.StateView, inode meta.Inode) error {
		if inode.Type == meta.Dir {
			return fault.New(path, fault.IsDir, "say which file in it")
		}
		where = admin.Where{
			Path:    path,
			Ino:     uint64(inode.Ino),
			Size:    inode.Size,
			Layout:  svc.describeLayout(inode.Layout),
			Extents: []admin.Extent{},
		}
		extents, err := v.ExtentsFrom(inode.Ino, from, wherePage+1)
		if err != nil {
			return err
		}
		if len(extents) > wherePage {
			where.Next = extents[wherePage].Off
			extents = extents[:wherePage]
		}

		queriesByPeer := map[cluster.PeerID]*peerReplicaQueryBatch{}
		filter := check.NewReplicaFilter(svc.Roster.View())
		for n, e := range extents {
			e = filter.WithoutReplaced(e, inode.Layout)
			extents[n] = e
			described := admin.Extent{
				Offset:   e.Off,
				Blocks:   int(e.Span.Count),
				ID:       e.Span.Extent.String(),
				Replicas: make([]admin.Replica, len(e.Location.Peers)),
			}
			if e.Inline != "" {
				described.Replicas = svc.inlineReplicas()
			}
			if e.Location.IsStriped() {
				described.Data = int(e.Location.Data)
			}

			for k, p := range e.Location.Peers {
				id := e.Span.Extent
				if e.Location.IsStriped() {
					id = placement.ShardOf(id, k)
				}
				if queriesByPeer[p] == nil {
					queriesByPeer[p] = &peerReplicaQueryBatch{pieces: map[blockstore.ID][]replicaSpanQuery{}}
				}
				queriesByPeer[p].add(id, replicaSpanQuery{e.Span, &described.Replicas[k]})
			}
			where.Extents = append(where.Extents, described)
		}

		var wg sync.WaitGroup
		for p, query := range queriesByPeer {
			wg.Go(func() {
				name := p.String()
				for n, reply := range svc.examineExtents(ctx, p, query.extents) {
					for _, piece := range query.pieces[query.extents[n]] {
						*piece.answer = admin.Replica{Peer: name, State: check.StateOf(reply, piece.span)}
					}
				}
			})
		}
		wg.Wait()
		if err := ctx.Err(); err != nil {
			return err
		}

		svc.markSafeExtents(ctx, v, &where, inode.Layout, extents)
		return nil
	})
	return where, err
}

// examineExtents asks a store to check the blocks themselves, and repeats the request if a live peer was too busy to
// answer. The result is nil for each extent about which a member has not answered.
func (svc *FileAdminService) examineExtents(
	ctx context.Context, p cluster.PeerID, ids []blockstore.ID,
) []*upkeep.ExamineReply {
	results := make([]*upkeep.ExamineReply, len(ids))
	for done, failures := 0, 0; done < len(ids) && ctx.Err() == nil; {
		replies, err := svc.Upkeep.ExamineManyAt(ctx, p, ids[done:], false)
		if err == nil {
			done += copy(results[done:], replies)
			failures = 0
			continue
		}
		failures++
		if failures == whereTries || !svc.mayBeAlive(p) {
			break
		}
		clock.Sleep(ctx, whereRetryDelay)
	}
	return results
}

// inlineReplicas returns the replicas of a block that is in its inode: each member has one. Nobody relies on those of
// optional members.
func (svc *FileAdminService) inlineReplicas() (replicas []admin.Replica) {
	for _, p := range svc.Roster.View().Peers {
		if p.Optional() {
			continue
		}
		r := admin.Replica{Peer: p.ID.String(), State: check.OK}
		if p.Seen != cluster.Alive && p.Seen != cluster.Suspect {
			r.State = check.Unreachable
		}
		replicas = append(replicas, r)
	}
	return replicas
}

// mayBeAlive reports whether a peer may be alive, as far as this one knows.
func (svc *FileAdminService) mayBeAlive(id cluster.PeerID) bool {
	v := svc.Roster.View()
	p := v.Find(id)
	return p != nil && (p.Seen == cluster.Alive || p.Seen == cluster.Suspect)
}
