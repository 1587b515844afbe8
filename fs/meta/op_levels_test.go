package meta

import (
	"testing"

	"dfs/cluster/level/leveltest"
)

func TestOpsOfEarlierLevelsStayCompatible(t *testing.T) {
	leveltest.Check(t, leveltest.OpCodec{
		Tag:     tag,
		First:   25,
		Decode:  func(b []byte) (any, error) { return Decode(b) },
		Encode:  func(op any) []byte { return Encode(op.(Op)) },
		Knows:   func(b []byte) bool { return FSStateMachine{}.Knows(b[1:]) },
		LevelOf: func(b []byte) uint32 { return FSStateMachine{}.LevelOf(b[1:]) },
	})
}
