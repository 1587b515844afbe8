package state

import (
	"cmp"

	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/net/fault"
	"dfs/net/wire"
)

// RaiseFormatLevel raises the format level of the cluster, see package level. A level that is not higher than the
// current one changes nothing. Other ops may enter the log only after their level has begun. RaiseFormatLevel may enter
// it as soon as the members support the new level (see SupportedFormatSource).
type RaiseFormatLevel struct{ Level uint32 }

func (RaiseFormatLevel) factNumber() byte { return 9 }
func (f RaiseFormatLevel) level() uint32  { return f.Level }

func (s *RaiseFormatLevel) fields(f *wire.FieldCodec) {
	wire.Uint32s(f, &s.Level)
	switch {
	case s.Level == 0:
		f.Fail(invalidError("level 0"))
	case s.Level > level.Newest:
		f.Fail(NewerVersionError("format level %d", s.Level))
	}
}

func (a *clusterOpApplier) raiseFormatLevel(f RaiseFormatLevel) error {
	current, err := View{r: a.tx}.Level()
	if err != nil || f.Level <= current {
		return err
	}
	a.summary.Level = f.Level
	return a.tx.Set(levelKey, wire.AppendFields(nil, f.fields))
}

// Level returns the format level of the cluster.
func (v View) Level() (uint32, error) {
	b, ok, err := v.r.Get(levelKey)
	if err != nil || !ok {
		return level.First, err
	}
	d := wire.NewReader(b)
	n := d.Uint32()
	return n, wrapCorrupt("format level", d.Done())
}

// OpMinFormatReporter is a SubStateMachine that may have ops, or fields of ops, from after level.Floor. LevelOf returns
// the level that a proposal needs, or 0 if it uses none of them. body is the part after the tag.
type OpMinFormatReporter interface{ LevelOf(body []byte) uint32 }

// versionGatedOp is a ClusterFactOp that may need a format level above level.First. Facts declare every level, because
// peers propose them also below level.Floor.
type versionGatedOp interface{ level() uint32 }

// SupportedFormatSource reports which format levels the members support, as far as this peer knows.
type SupportedFormatSource interface {
	// Understood returns the highest format level that every member supports, and a text that names the members that
	// keep it from rising. Up to level.Floor, only present members count.
	Understood() (lowest uint32, behind string)
}

var (
	_ level.FormatLevelSource     = (*Machine)(nil)
	_ raft.OpCompatibilityChecker = (*Machine)(nil)
	_ versionGatedOp              = RaiseFormatLevel{}
)

// Level implements level.FormatLevelSource. It returns level.First before the first entry.
func (m *Machine) Level() uint32 { return m.level.Load() }

// loadLevel loads Level from the state. It refuses a state that only a later version can have written.
func (m *Machine) loadLevel() error {
	r, _ := m.At(0)
	defer r.Close()
	current, err := NewView(r).Level()
	if err == nil && current > level.Newest {
		err = NewerVersionError("format level %d", current)
	}
	if err == nil {
		m.level.Store(current)
	}
	return err
}

// Admits implements raft.OpCompatibilityChecker. It returns fault.Unsupported for an op that declares a later level
// than the cluster's.
//
// Below level.Floor it admits the ops of parts, because a leader must log those of old programs, which check their
// levels themselves. This program proposes only facts there, see raft.Options.CheckOwn.
func (m *Machine) Admits(body []byte) error {
	current := m.Level()
	if current >= level.Newest || len(body) == 0 {
		return nil // the cluster is at the highest level that this program supports
	}

	requiredLevel := m.levelOf(body)
	if requiredLevel <= current {
		return nil
	}

	lowest := level.Newest
	oldMembers := ""
	if m.members != nil {
		lowest, oldMembers = m.members.Understood()
	}
	if isRaiseFormatLevel(body) && requiredLevel <= lowest {
		return nil
	}

	oldMembers = cmp.Or(oldMembers, "the next one begins in a moment")
	return fault.Advise(fault.New("propose", fault.Unsupported,
		"this needs format level %d, and the cluster is at %d: %s", requiredLevel, current, oldMembers),
		"install the newest dfs on every peer, or remove those that are gone for good (dfsctl peer remove)")
}

// levelOf returns the level that a proposal declares, or 0.
func (m *Machine) levelOf(body []byte) uint32 {
	if body[0] != TagFacts {
		if p, ok := m.parts[body[0]].(OpMinFormatReporter); ok {
			return p.LevelOf(body[1:])
		}
		return 0
	}
	f, err := Decode(body)
	if l, ok := f.(versionGatedOp); ok && err == nil {
		return l.level()
	}
	return level.First
}

// isRaiseFormatLevel reports whether a body is a RaiseFormatLevel.
func isRaiseFormatLevel(body []byte) bool {
	return len(body) > 1 && body[0] == TagFacts && body[1] == RaiseFormatLevel{}.factNumber()
}
