package plane

import (
	"reflect"
	"strconv"
	"testing"

	"dfs/cluster/level"
)

// Each added field survives the encoding, also if it is the only one that is set.
func TestAddedFieldsAreEncoded(t *testing.T) {
	for _, record := range []encodable{&Spec{}, &Ending{}, &Ready{}, &Attempt{}, &Report{}} {
		kind := reflect.TypeOf(record).Elem()
		for i := range kind.NumField() {
			tag := kind.Field(i).Tag.Get("level")
			if tag == "" {
				continue
			}
			fieldLevel, err := strconv.Atoi(tag)
			if err != nil {
				t.Fatal(err)
			}

			written := reflect.New(kind)
			fillFields(written.Elem().Field(i), new(int))

			read := reflect.New(kind).Interface().(encodable)
			err = decode(encode(written.Interface().(encodable)), read)
			if err != nil || !reflect.DeepEqual(read, written.Interface()) {
				t.Errorf("%s.%s is read as %+v, %v", kind.Name(), kind.Field(i).Name, read, err)
			}

			var op Op
			switch read := read.(type) {
			case *Spec:
				op = &Submit{Tasks: []Spec{*read}}
			case *Ending:
				op = &FinishAll{Ends: []Finish{{}, {Ending: *read}}}
			}
			if op != nil && uint32(fieldLevel) > level.Floor && (Part{}).LevelOf(Encode(op)[1:]) != uint32(fieldLevel) {
				t.Errorf("%s.%s does not wait for its level", kind.Name(), kind.Field(i).Name)
			}
		}
	}
}
