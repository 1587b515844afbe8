// Package leveltest checks that a part of the state follows the rules for format levels. The part's testdata has
// samples of every op, written by the version that introduced them. The file level-1 has the ops of the first
// release, and level-N has the additions of level N. If you add an op, or a field to an op, add a sample with a value
// for it to the file of its level.
//
// A line is a proposal's body in hex, a space, and the op as JSON.
package leveltest

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"dfs/cluster/level"
)

// OpCodec describes the encoding of a part's ops.
type OpCodec struct {
	Tag     byte // the first byte of each body; the second is the op's number
	First   int  // number of op kinds in the first release
	Decode  func(body []byte) (any, error)
	Encode  func(op any) []byte
	Knows   func(body []byte) bool   // false: only a later version can have written it
	LevelOf func(body []byte) uint32 // returns the level that it declares, or 0
	// BelowFloor says that this program proposes such ops also below level.Floor. Then each declares its level.
	// Otherwise only those do that are later than the floor.
	BelowFloor bool
}

// opSample is one line of a file.
type opSample struct {
	level   uint32
	body    []byte
	written any // the op as JSON, as read by the version that wrote it
	decoded any // the op as JSON, as read by this version
}

// Check fails the test unless this version reads and writes all samples like the earlier versions, and there are
// samples of every op and field that it knows.
func Check(t *testing.T, codec OpCodec) {
	t.Helper()
	byNumber := map[byte][]*opSample{}
	for n := level.First; n <= level.Newest; n++ {
		for _, s := range readSamples(t, n) {
			codec.check(t, s)
			byNumber[s.body[1]] = append(byNumber[s.body[1]], s)
		}
		if n == level.First && len(byNumber) != codec.First {
			t.Errorf("level-1 has %d kinds of ops, want %d: new ones belong to a new level", len(byNumber), codec.First)
		}
	}

	for n := range 256 {
		if len(byNumber[byte(n)]) == 0 && codec.Knows([]byte{codec.Tag, byte(n)}) {
			t.Errorf("op %d has no sample: add one to the file of its level", n)
		}
	}
	for n, samples := range byNumber {
		for path := range unsampledFields(samples) {
			t.Errorf("field %s of op %d is new: add a sample that has it to the file of its level", path, n)
		}
	}
}

// check checks one sample.
func (o OpCodec) check(t *testing.T, s *opSample) {
	t.Helper()
	op, err := o.Decode(s.body)
	if err != nil {
		t.Errorf("%x cannot be read: %v", s.body, err)
		return
	}

	text, err := json.Marshal(op)
	if err != nil {
		t.Fatal(err)
	}
	s.decoded = parseJSON(t, text)
	if !sameMeaning(s.written, s.decoded) {
		t.Errorf("%x was %v, and is read as %v; a field that was renamed is renamed in testdata too", s.body, s.written,
			s.decoded)
	}

	if encoded := o.Encode(op); !bytes.Equal(encoded, s.body) {
		t.Errorf("%T was written as %x, and is now %x", op, s.body, encoded)
	}

	want := s.level
	if s.level <= level.Floor && !o.BelowFloor {
		want = 0
	}
	if got := o.LevelOf(s.body); got != want {
		t.Errorf("%x is an op of level %d, and declares %d, want %d", s.body, s.level, got, want)
	}
}

// readSamples returns the samples of a level. There are none if the level adds nothing to this part.
func readSamples(t *testing.T, n uint32) (samples []*opSample) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", fmt.Sprintf("level-%d", n)))
	if os.IsNotExist(err) && n > level.First {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}

	lines := bufio.NewScanner(bytes.NewReader(text))
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "#") {
			continue
		}

		body, meaning, _ := strings.Cut(lines.Text(), " ")
		s := &opSample{level: n, written: parseJSON(t, []byte(meaning))}
		s.body, err = hex.DecodeString(body)
		if err != nil || len(s.body) < 2 {
			t.Fatalf("level %d: %q: %v", n, body, err)
		}
		samples = append(samples, s)
	}
	return samples
}

func parseJSON(t *testing.T, text []byte) (v any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber() // some numbers do not fit into a float64
	if err := d.Decode(&v); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

// sameMeaning reports whether an op has kept its meaning. Fields that the old op did not have must be zero.
func sameMeaning(was, now any) bool {
	switch was := was.(type) {
	case map[string]any:
		current, ok := now.(map[string]any)
		for k := range was {
			if _, found := current[k]; !found {
				return false
			}
		}
		for k, v := range current {
			if old, found := was[k]; ok && found {
				ok = sameMeaning(old, v)
			} else {
				ok = ok && isZero(v)
			}
		}
		return ok
	case []any:
		current, ok := now.([]any)
		if !ok || len(current) != len(was) {
			return false
		}
		for i := range current {
			if !sameMeaning(was[i], current[i]) {
				return false
			}
		}
		return true
	}
	return reflect.DeepEqual(was, now)
}

func isZero(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		for _, x := range v {
			if !isZero(x) {
				return false
			}
		}
		return true
	case json.Number:
		return v == "0"
	}
	return v == nil || v == false || v == ""
}

// unsampledFields returns the fields that are missing in some sample, and for which no later sample has a value.
func unsampledFields(samples []*opSample) map[string]bool {
	missing := map[string]bool{}
	for _, s := range samples {
		addNewFields("", s.written, s.decoded, missing)
	}
	for _, s := range samples {
		if s.level > level.First {
			removeSetFields("", s.decoded, missing)
		}
	}
	return missing
}

// addNewFields adds the paths of fields that are in now and not in was.
func addNewFields(path string, was, now any, paths map[string]bool) {
	switch now := now.(type) {
	case map[string]any:
		old, _ := was.(map[string]any)
		for k, v := range now {
			if _, found := old[k]; !found {
				paths[path+"."+k] = true
			} else {
				addNewFields(path+"."+k, old[k], v, paths)
			}
		}
	case []any:
		old, _ := was.([]any)
		for i := range min(len(old), len(now)) {
			addNewFields(path, old[i], now[i], paths)
		}
	}
}

// removeSetFields removes the paths of fields that have a value in v.
func removeSetFields(path string, v any, paths map[string]bool) {
	if !isZero(v) {
		delete(paths, path)
	}
	switch v := v.(type) {
	case map[string]any:
		for k, x := range v {
			removeSetFields(path+"."+k, x, paths)
		}
	case []any:
		for _, x := range v {
			removeSetFields(path, x, paths)
		}
	}
}
