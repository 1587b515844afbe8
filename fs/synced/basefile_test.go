package synced

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestOnlyTheLastRecordMayBeTorn(t *testing.T) {
	w := worldWith(t, "f", "1")
	sound := w.a.find(basePath).data
	whole := sound + string(baselineLogRecord{changes: []baselinePathUpdate{{path: "f"}}}.encode())

	for i := range len(whole) {
		flipped := []byte(whole)
		flipped[i] ^= 1
		if i < len(sound) {
			_, err := readBase(bytes.NewReader(flipped))
			w.require(errors.Is(err, errDamaged), "byte %d: %v", i, err)
			continue
		}
		for _, torn := range []string{whole[:i], string(flipped)} {
			b, err := readBase(strings.NewReader(torn))
			w.require(err == nil && b.fileCount == 1, "byte %d: %v", i, err)
		}
	}
}

func TestDamagedBaseUnitesBothSides(t *testing.T) {
	w := worldWith(t, "f", "1", "g", "2")
	w.a.remove("f")
	w.drive.remove("g")
	w.a.WriteAt(basePath, []byte("rot"), 20)
	w.a.start()
	w.expect("f", "1", "g", "2")
}

func TestCompactionSurvivesFaults(t *testing.T) {
	atCalls(t, 1, longStride, faults, func(w *world) {
		w.begin("d/f", "1", "g", "2")
		w.a.pair.base.file.changeCount = 1 << 20
		w.a.write("g", "3")
	}, func(w *world) {
		w.a.cutPower(nil)
		w.a.start()
		w.a.remove("d")
		w.a.write("g", "4")
		w.expect("g", "4")
	})
}

func FuzzReadBase(f *testing.F) {
	dir := lastSyncedFileState{info: [2]FileInfo{{Kind: Dir}, {Kind: Dir}}}
	f.Add(baselineLogRecord{changes: []baselinePathUpdate{{path: ".", lastSyncedFileState: dir},
		{path: "d", lastSyncedFileState: dir},
		{path: "e", from: "d", lastSyncedFileState: dir}}}.encode()[headBytes:])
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
