package plane

import (
	"testing"

	"dfs/cluster/level/leveltest"
	"dfs/cluster/state"
)

func TestOpsOfEarlierLevelsStayCompatible(t *testing.T) {
	leveltest.Check(t, leveltest.OpCodec{
		Tag:     state.TagPlane,
		First:   40,
		Decode:  func(b []byte) (any, error) { return Decode(b) },
		Encode:  func(op any) []byte { return Encode(op.(Op)) },
		Knows:   func(b []byte) bool { return Part{}.Knows(b[1:]) },
		LevelOf: func(b []byte) uint32 { return Part{}.LevelOf(b[1:]) },
	})
}
