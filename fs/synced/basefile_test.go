package synced

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestOnlyTheLastRecordMayBeTorn(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	intact := sim.a.find(basePath).data
	extended := intact + string(baselineLogRecord{changes: []baselinePathUpdate{{path: "f"}}}.encode())

	for i := range len(extended) {
		flipped := []byte(extended)
		flipped[i] ^= 1
		if i < len(intact) {
			_, err := readBase(bytes.NewReader(flipped))
			sim.require(errors.Is(err, errDamaged), "byte %d: %v", i, err)
			continue
		}
		for _, torn := range []string{extended[:i], string(flipped)} {
			b, err := readBase(strings.NewReader(torn))
			sim.require(err == nil && b.fileCount == 1, "byte %d: %v", i, err)
		}
	}
}

func TestDamagedBaselineMergesBothSides(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1", "g", "2")
	sim.a.remove("f")
	sim.drive.remove("g")
	sim.a.WriteAt(basePath, []byte("rot"), 20)
	sim.a.restart()
	sim.requireConvergesTo("f", "1", "g", "2")
}

func TestCompactionSurvivesFaults(t *testing.T) {
	injectAtCalls(t, 1, longStride, injectedFaults, func(sim *simulation) {
		sim.writeAndSync("d/f", "1", "g", "2")
		sim.a.pair.base.file.changeCount = 1 << 20
		sim.a.write("g", "3")
	}, func(sim *simulation) {
		sim.a.cutPower(nil)
		sim.a.restart()
		sim.a.remove("d")
		sim.a.write("g", "4")
		sim.requireConvergesTo("g", "4")
	})
}

func FuzzReadBase(f *testing.F) {
	dir := lastSyncedFileState{info: [2]FileInfo{{Kind: Dir}, {Kind: Dir}}}
	f.Add(baselineLogRecord{changes: []baselinePathUpdate{
		{path: ".", lastSyncedFileState: dir},
		{path: "d", lastSyncedFileState: dir},
		{path: "e", from: "d", lastSyncedFileState: dir},
	}}.encode()[headBytes:])
	f.Fuzz(func(t *testing.T, body []byte) {
		readBase(bytes.NewReader(body))
		b, err := readBase(bytes.NewReader(fillHeader(append(make([]byte, headBytes), body...))))
		if err != nil {
			return
		}

		nodes := -1
		b.top.walk(".", func(string, *lastSyncedTreeNode) { nodes++ })
		if nodes != b.nodeCount || absentNode.children != nil {
			t.Errorf("%d nodes are counted as %d", nodes, b.nodeCount)
		}
	})
}
