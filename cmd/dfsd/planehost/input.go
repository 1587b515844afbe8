package planehost

import (
	"context"

	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/sched/plane"
)

// Limits for examining one input. The result is only a hint.
const (
	inputNamesMax   = 1_000
	inputExtentsMax = 10_000
)

// describeInput describes a path, so that a task can run near its data. It reads metadata, and asks no store.
func (p *SidecarBackend) describeInput(ctx context.Context, path string) (in plane.Input, err error) {
	err = p.At(ctx, path, func(v *meta.StateView, i meta.Inode) error {
		s := inputDataLocalityScan{
			view:         v,
			blocksByPeer: map[cluster.PeerID]uint64{},
			namesLeft:    inputNamesMax,
			extentsLeft:  inputExtentsMax,
		}
		err := s.scan(i)
		in = plane.Input{Ino: uint64(i.Ino), Written: i.DataGen, Dir: i.Type == meta.Dir, Blocks: s.totalBlocks}
		for id, blocks := range s.blocksByPeer {
			if m, ok := p.Roster.Member(id); ok {
				in.Near = append(in.Near, plane.PeerBlocks{Peer: m.Name, Blocks: blocks})
			}
		}
		return err
	})
	in.Near, _ = plane.Nearest([]plane.Input{in})
	return in, err
}

// inputDataLocalityScan adds up which peers have the blocks of files.
type inputDataLocalityScan struct {
	view                   *meta.StateView
	totalBlocks            uint64
	blocksByPeer           map[cluster.PeerID]uint64
	namesLeft, extentsLeft int // how many it may still examine
}

// scan examines a file, or the contents of a directory, nearest first.
func (s *inputDataLocalityScan) scan(i meta.Inode) error {
	for todo := []meta.Inode{i}; len(todo) > 0 && s.extentsLeft > 0; todo = todo[1:] {
		switch i := todo[0]; i.Type {
		case meta.File:
			if err := s.scanFile(i.Ino); err != nil {
				return err
			}
		case meta.Dir:
			if s.namesLeft == 0 {
				continue
			}
			entries, err := s.view.List(i.Ino, 0, s.namesLeft)
			if err != nil {
				return err
			}
			s.namesLeft -= len(entries)
			for _, e := range entries {
				todo = append(todo, e.Inode)
			}
		}
	}
	return nil
}

func (s *inputDataLocalityScan) scanFile(ino meta.Ino) error {
	extents, err := s.view.ExtentsFrom(ino, 0, s.extentsLeft)
	s.extentsLeft -= len(extents)
	for _, e := range extents {
		if e.Inline != "" { // every peer has it
			continue
		}
		s.totalBlocks += uint64(e.Span.Count)
		for _, p := range e.Holders() {
			s.blocksByPeer[p] += uint64(e.Span.Count)
		}
	}
	return err
}
