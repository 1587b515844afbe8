package plane

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/hex"
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the golden encodings anew; only before a release has them")

const goldenEncodings = "testdata/encodings.txt"

// fillFields gives every exported field of v a value of its own, so that each shows in the encoding. It leaves out the
// fields that a later level has added.
func fillFields(v reflect.Value, counter *int) {
	*counter++
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillFields(v.Elem(), counter)
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() && field.Tag.Get("level") == "" {
				fillFields(v.Field(i), counter)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		for i := range 2 {
			fillFields(v.Index(i), counter)
		}
	case reflect.String:
		v.SetString(fmt.Sprint("s", *counter))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8:
		v.SetUint(uint64(*counter%2 + 1))
	case reflect.Uint64, reflect.Uint16, reflect.Uint32, reflect.Uint:
		v.SetUint(uint64(*counter))
	case reflect.Int64, reflect.Int:
		v.SetInt(int64(*counter))
	}
}

// exampleEncodings returns an example of each type that is stored or sent.
func exampleEncodings() map[string]string {
	encodings := map[string]string{}
	addExample := func(m encodable) {
		n := 0
		fillFields(reflect.ValueOf(m).Elem(), &n)
		if op, ok := m.(Op); ok {
			encodings[fmt.Sprintf("op %T", m)] = hex.EncodeToString(Encode(op))
			return
		}
		name := fmt.Sprintf("%T", m)
		encodings[cmp.Or(releasedTypeNames[name], name)] = hex.EncodeToString(encode(m))
	}

	for _, newOp := range opsByNumber {
		if newOp != nil {
			addExample(newOp())
		}
	}
	for _, m := range []encodable{
		&Alarm{}, &Arena{}, &Attempt{}, &Bank{}, &Batch{}, &Input{}, &Listener{}, &Message{}, &Process{}, &Queue{},
		&Ready{},
		&Result{}, &Schedule{}, &Semaphore{}, &Session{}, &Task{}, &Report{}, &Ask{}, &Reply{}, &Account{},
		&stateCounters{}, &kvEntry{}, &kvEvent{}, &cachedResult{}, &ownedEntry{}, &runTimeEstimate{}, new(countRecord),
		&Limit{}, &Claimant{},
		&Spec{}, &Ending{},
	} {
		addExample(m)
	}
	return encodings
}

// releasedTypeNames has the names under which the golden file knows some types.
var releasedTypeNames = map[string]string{
	"*plane.countRecord":     "*plane.count",
	"*plane.stateCounters":   "*plane.counters",
	"*plane.kvEntry":         "*plane.entry",
	"*plane.kvEvent":         "*plane.event",
	"*plane.ownedEntry":      "*plane.owned",
	"*plane.runTimeEstimate": "*plane.runTime",
}

// Stored and sent types keep the encoding of the released version, byte for byte.
func TestEncodingsMatchGolden(t *testing.T) {
	encodings := exampleEncodings()

	if *update {
		var b bytes.Buffer
		for _, name := range slices.Sorted(maps.Keys(encodings)) {
			fmt.Fprintf(&b, "%s = %s\n", name, encodings[name])
		}
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(goldenEncodings, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	f, err := os.Open(goldenEncodings)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	seen := 0
	for ; lines.Scan(); seen++ {
		name, want, _ := strings.Cut(lines.Text(), " = ")
		if got := encodings[name]; got != want {
			t.Errorf("%s is encoded as\n%s\nwant\n%s", name, got, want)
		}
	}
	if seen != len(encodings) || lines.Err() != nil {
		t.Errorf("%d golden encodings for %d types, %v", seen, len(encodings), lines.Err())
	}
}
