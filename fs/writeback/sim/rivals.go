package sim

import (
	"encoding/binary"
	"slices"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// With Options.Rivals both mounts write to the same slots of the file, and lose their leases. Each write fills one
// slot with its own number. The rules:
//
//   - A write never lands if the other mount has changed its slot while the write was late.
//   - A mount's last write to a slot lands, or goes into a conflict copy.
//
// In all other histories a conflict copy is a fault, unless a snapshot has hidden writes from the mount.

const slotBytes = 256

// stake is one write of a rival.
type stake struct {
	by                     *mount
	slot                   int64
	late, overtaken, ended bool
}

// hearing is a mount's knowledge of the log's writes.
type hearing struct {
	heardFrom, heardTo uint64
	sessions           []uint64
	fences             int // times that its handles have failed
}

// listener passes each change to all mounts at once.
type listener struct{ *sim }

var _ state.Subscriber = listener{}

func (listener) Reset(uint64) {}

func (l listener) Applied(a state.Applied) {
	for _, m := range l.mounts {
		if m.coherent == nil {
			m.hear(meta.ChangeOf(a))
		}
	}
}

func (m *mount) hear(cs ...meta.Change) {
	for _, c := range cs {
		m.heardTo = c.Index
		for _, w := range c.Writes {
			if m.foreign(c.Session) && m.o.Break != HearNothing {
				m.file.OtherWrote(c.Index, w)
			}
		}
	}
}

func (m *mount) foreign(session uint64) bool {
	return session != 0 && session != m.session && !slices.Contains(m.sessions, session)
}

// describeWriters completes the answer to a Look.
func (m *mount) describeWriters(a writeback.Look, v meta.View, l *writeback.Looked) {
	l.Level, l.Writers = level.Newest, writeback.Writers{Foreign: m.foreign(l.Inode.Writer), HeardFrom: m.heardFrom}
	l.Under, _ = a.Under(v, l.Inode)
}

// fenced tells the model that the mount's unclosed bytes will not reach the file.
func (m *mount) fenced() {
	if hidden := !m.o.Appends && m.daemon != nil && m.daemon.skips > 0; !hidden && !m.o.Rivals {
		m.fail("mount %d makes a conflict copy without a conflict", m.n)
	}
	m.fences++
	m.report.Conflicts++
	m.mayLoseUnclosed()
}

func (m *mount) divert(a writeback.Divert) writeback.Answer {
	if m.unlucky(4) {
		return writeback.Stopped{Err: fault.NoSpace}
	}
	a.Changes.Each(func(_ int64, data []byte) {
		for ; m.o.Rivals && len(data) > 0; data = data[slotBytes:] {
			m.stakes[binary.BigEndian.Uint32(data)-1].ended = true
		}
	})
	return writeback.Diverted{}
}

// rival returns a program that writes to any slot through m.
func (s *sim) rival(m *mount) func() {
	return func() {
		switch k := s.r.IntN(16); {
		case k < 5:
			w := &stake{by: m, slot: s.r.Int64N(s.size() / slotBytes)}
			s.stakes = append(s.stakes, w)
			p := make([]byte, slotBytes)
			binary.BigEndian.PutUint32(p, uint32(len(s.stakes)))
			m.file.Write(s.moment(m), s.region.Off+w.slot*slotBytes, p)
		case k < 9 && len(m.flights) < 3:
			m.flush(writeback.How{})
		case k == 9:
			m.file.MarkLate()
			m.delayStakes()
		}
	}
}

func (m *mount) delayStakes() {
	for _, w := range m.stakes {
		w.late = w.late || w.by == m
	}
}

// judgeRivals checks the writes that have landed with op. The commits in s.pushing may replace newer bytes.
func (s *sim) judgeRivals(op meta.Commit) {
	for _, e := range op.Extents {
		for data := range slices.Chunk(s.disk.bytesOf(e), slotBytes) {
			n := binary.BigEndian.Uint32(data)
			if n == 0 || s.stakes[n-1].ended {
				continue
			}
			landed := s.stakes[n-1]
			if landed.ended = true; landed.overtaken && !slices.Contains(s.pushing, &op.Extents[0]) {
				s.fail("late write %d replaces newer bytes", n)
			}
			for _, w := range s.stakes {
				w.overtaken = w.overtaken || w.late && w.by != landed.by && w.slot == landed.slot
			}
		}
	}
}

func (s *sim) settleRivals() {
	for i, w := range s.stakes {
		replaces := func(later *stake) bool { return later.by == w.by && later.slot == w.slot }
		if !w.ended && !slices.ContainsFunc(s.stakes[i+1:], replaces) {
			s.fail("write %d has reached neither the file nor a copy", i+1)
		}
	}
}
