//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
)

// This file has the shell and dfsctl commands that events and checkers use.

// fastestServer returns the server that reads the whole drive in the least time.
func (s *scenario) fastestServer() *Machine { return slices.MaxFunc(s.servers(), byRate) }

func byRate(a, b *Machine) int { return cmp.Compare(a.Link.Rate, b.Link.Rate) }

// forEachEntry calls fn for the names in a directory.
func forEachEntry(d Mount, dir string, fn func(path string, st meta.Inode) error) error {
	names, err := d.List(dir)
	for i := 0; i < len(names) && err == nil; i++ {
		var st meta.Inode
		if st, err = d.Stat(path.Join(dir, names[i])); err == nil {
			err = fn(path.Join(dir, names[i]), st)
		}
	}
	return err
}

// forEachFile is forEachEntry without directories, such as the stage of a restore that has failed.
func forEachFile(d Mount, dir string, fn func(path string, st meta.Inode) error) error {
	return forEachEntry(d, dir, func(p string, st meta.Inode) error {
		if st.Type == meta.Dir {
			return nil
		}
		return fn(p, st)
	})
}

// readDirFiles returns all files of a directory, or nil if it does not exist.
func readDirFiles(m *Machine, dir string) (seen dirContents, err error) {
	err = m.Use(func(d Mount) error {
		if _, err := d.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		seen = dirContents{}
		return forEachFile(d, dir, func(p string, st meta.Inode) error {
			data, err := d.ReadFile(p)
			if err != nil {
				return fmt.Errorf("read %s on %s: %w", p, m, err)
			}
			seen[path.Base(p)] = fileModel{id: fmt.Sprint(st.Ino), data: data, mode: st.Mode, createdAt: time.Now()}
			return nil
		})
	})
	return seen, err
}

// longListing is ls -li.
func (s *scenario) longListing(m *Machine, dir string) (text string) {
	s.Must(m.Use(func(d Mount) error {
		return forEachEntry(d, dir, func(p string, st meta.Inode) error {
			text += fmt.Sprintf("%d %o %d %d %s\n", st.Ino, st.Mode, st.Size, st.Mtime, p)
			return nil
		})
	}))
	return text
}

// removeBelow is rm -r dir/*.
func removeBelow(d Mount, dir string) error {
	return forEachEntry(d, dir, func(p string, st meta.Inode) error {
		if st.Type == meta.Dir {
			return cmp.Or(removeBelow(d, p), d.Rmdir(p))
		}
		return d.Unlink(p)
	})
}

// discardDir removes a directory that the model does not know, also from the trash.
func (s *scenario) discardDir(dir string) {
	s.Must(s.fastestServer().Use(func(d Mount) error {
		return cmp.Or(removeBelow(d, dir), d.Rmdir(dir), d.SyncDir("/"))
	}))
	emptyTrash(s.fastestServer(), dir)
}

func emptyTrash(m *Machine, dir string) {
	mustCtl(m, func(ctx context.Context, n *node.Node) (admin.Emptied, error) {
		return n.EmptyTrash(ctx, admin.TrashAsk{Path: admin.Path(dir), Yes: true})
	})
}

func extentsOf(m *Machine, path string) []admin.Extent {
	return mustCtl(m, func(ctx context.Context, n *node.Node) (admin.Where, error) {
		return n.Where(ctx, path)
	}).Extents
}

func (s *scenario) fsck() admin.Fsck {
	return mustCtl(s.fastestServer(), func(ctx context.Context, n *node.Node) (admin.Fsck, error) {
		return n.Fsck(ctx, "/", false)
	})
}

func (s *scenario) snapshots() admin.Snapshots {
	return mustCtl(s.fastestServer(), func(ctx context.Context, n *node.Node) (admin.Snapshots, error) {
		return n.Snapshots(ctx, "/")
	})
}

func (s *scenario) setSnapshotSchedule(dir, keep string) {
	s.Logf("snapshot schedule %s %s", dir, keep)
	mustCtl(s.fastestServer(), func(ctx context.Context, n *node.Node) (admin.SnapshotSchedule, error) {
		return n.ScheduleSnapshots(ctx, dir, keep)
	})
}

func (s *scenario) convertToStripes(dir string) {
	s.striped = true
	s.Logf("layout set %s ec=2+1, and layout convert", dir)
	mustCtl(s.randomMember(), func(ctx context.Context, n *node.Node) (admin.Conversion, error) {
		if _, err := n.SetLayout(ctx, dir, "ec=2+1"); err != nil {
			return admin.Conversion{}, err
		}
		return n.ConvertLayout(ctx, dir)
	})
}

func (s *scenario) removePeer(request admin.RemoveAsk) {
	s.Await(request.Peer+" is removed", func() error {
		return s.fastestServer().Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.RemovePeer(ctx, request)
			return err
		})
	})
}

// isOnlyVoter reports whether m is the only voter.
func (s *scenario) isOnlyVoter(m *Machine) bool {
	status, err := m.Status()
	s.Must(err)
	return !slices.ContainsFunc(status.Peers, func(p admin.PeerStatus) bool { return p.Voter != (p.Name == m.Name) })
}

// recoverFrom follows docs/recovery.md: the first of the survivors that may recovers the drive, and all others rejoin.
func (s *scenario) recoverFrom(survivors []*Machine) {
	var first *Machine
	s.Await("a survivor recovers the drive", func() (refusalErr error) {
		for _, first = range survivors {
			err := first.Ctl(func(ctx context.Context, n *node.Node) error {
				r, err := n.Recover(ctx, true)
				if err == nil && !r.Begun {
					return errors.New(r.Refused)
				}
				return err
			})
			if err == nil {
				return nil
			}
			refusalErr = errors.Join(refusalErr, err)
		}
		return refusalErr
	})

	s.Logf("%s recovers the drive", first)
	for _, m := range s.membersExcept(first) {
		s.Await(m.Name+" rejoins", func() error {
			return m.Ctl(func(ctx context.Context, n *node.Node) error {
				_, err := n.Rejoin(ctx, "", true)
				return err
			})
		})
	}

	for _, m := range s.members {
		s.Await(m.Name+" serves", m.Ready)
		m.RemoveAside()
	}
}
