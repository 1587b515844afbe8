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

// This file has the commands that events and checkers type.

// fastest returns the server that reads the whole drive in the least time.
func (s *story) fastest() *Machine { return slices.MaxFunc(s.servers(), byRate) }

func byRate(a, b *Machine) int { return cmp.Compare(a.Link.Rate, b.Link.Rate) }

// each calls fn for the names in a directory.
func each(d Mount, dir string, fn func(path string, st meta.Inode) error) error {
	names, err := d.List(dir)
	for i := 0; i < len(names) && err == nil; i++ {
		var st meta.Inode
		if st, err = d.Stat(path.Join(dir, names[i])); err == nil {
			err = fn(path.Join(dir, names[i]), st)
		}
	}
	return err
}

// eachFile is each without directories, such as the stage of a restore that has failed.
func eachFile(d Mount, dir string, fn func(path string, st meta.Inode) error) error {
	return each(d, dir, func(p string, st meta.Inode) error {
		if st.Type == meta.Dir {
			return nil
		}
		return fn(p, st)
	})
}

// read returns all files of a directory, or nil if it does not exist.
func read(m *Machine, dir string) (seen files, err error) {
	err = m.Use(func(d Mount) error {
		if _, err := d.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		seen = files{}
		return eachFile(d, dir, func(p string, st meta.Inode) error {
			data, err := d.ReadFile(p)
			if err != nil {
				return fmt.Errorf("read %s on %s: %w", p, m, err)
			}
			seen[path.Base(p)] = file{id: fmt.Sprint(st.Ino), data: data, mode: st.Mode, born: time.Now()}
			return nil
		})
	})
	return seen, err
}

// longListing is ls -li.
func (s *story) longListing(m *Machine, dir string) (text string) {
	s.Must(m.Use(func(d Mount) error {
		return each(d, dir, func(p string, st meta.Inode) error {
			text += fmt.Sprintf("%d %o %d %d %s\n", st.Ino, st.Mode, st.Size, st.Mtime, p)
			return nil
		})
	}))
	return text
}

// removeBelow is rm -r dir/*.
func removeBelow(d Mount, dir string) error {
	return each(d, dir, func(p string, st meta.Inode) error {
		if st.Type == meta.Dir {
			return cmp.Or(removeBelow(d, p), d.Rmdir(p))
		}
		return d.Unlink(p)
	})
}

// discard removes a directory that the model does not know, also from the trash.
func (s *story) discard(dir string) {
	s.Must(s.fastest().Use(func(d Mount) error { return cmp.Or(removeBelow(d, dir), d.Rmdir(dir), d.SyncDir("/")) }))
	emptyTrash(s.fastest(), dir)
}

func emptyTrash(m *Machine, dir string) {
	ask(m, func(ctx context.Context, n *node.Node) (admin.Emptied, error) {
		return n.EmptyTrash(ctx, admin.TrashAsk{Path: admin.Path(dir), Yes: true})
	})
}

func extentsOf(m *Machine, path string) []admin.Extent {
	return ask(m, func(ctx context.Context, n *node.Node) (admin.Where, error) { return n.Where(ctx, path) }).Extents
}

func (s *story) fsck() admin.Fsck {
	return ask(s.fastest(), func(ctx context.Context, n *node.Node) (admin.Fsck, error) {
		return n.Fsck(ctx, "/", false)
	})
}

func (s *story) snapshots() admin.Snapshots {
	return ask(s.fastest(), func(ctx context.Context, n *node.Node) (admin.Snapshots, error) {
		return n.Snapshots(ctx, "/")
	})
}

func (s *story) schedule(dir, keep string) {
	s.Logf("snapshot schedule %s %s", dir, keep)
	ask(s.fastest(), func(ctx context.Context, n *node.Node) (admin.SnapshotSchedule, error) {
		return n.ScheduleSnapshots(ctx, dir, keep)
	})
}

func (s *story) convertToStripes(dir string) {
	s.striped = true
	s.Logf("layout set %s ec=2+1, and layout convert", dir)
	ask(s.anyone(), func(ctx context.Context, n *node.Node) (admin.Conversion, error) {
		if _, err := n.SetLayout(ctx, dir, "ec=2+1"); err != nil {
			return admin.Conversion{}, err
		}
		return n.ConvertLayout(ctx, dir)
	})
}

func (s *story) removePeer(who admin.RemoveAsk) {
	s.Await(who.Peer+" is removed", func() error {
		return s.fastest().Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.RemovePeer(ctx, who)
			return err
		})
	})
}

// votesAlone reports whether m is the only voter.
func (s *story) votesAlone(m *Machine) bool {
	status, err := m.Status()
	s.Must(err)
	return !slices.ContainsFunc(status.Peers, func(p admin.PeerStatus) bool { return p.Voter != (p.Name == m.Name) })
}

// recoverFrom follows docs/recovery.md: the first of the survivors that may recovers the drive, and all others rejoin.
func (s *story) recoverFrom(survivors []*Machine) {
	var first *Machine
	s.Await("a survivor recovers the drive", func() (refusals error) {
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
			refusals = errors.Join(refusals, err)
		}
		return refusals
	})

	s.Logf("%s recovers the drive", first)
	for _, m := range s.allBut(first) {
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
