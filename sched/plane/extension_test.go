package plane

import (
	"fmt"
	"reflect"
	"testing"
)

// Each added field survives the encoding, also if it is the only one that is set.
func TestAddedFieldsAreEncoded(t *testing.T) {
	for _, record := range []encodable{&Spec{}, &Ending{}, &Ready{}, &Attempt{}, &Report{}} {
		kind := reflect.TypeOf(record).Elem()
		for i := range kind.NumField() {
			fieldLevel := kind.Field(i).Tag.Get("level")
			if fieldLevel == "" {
				continue
			}
			written := reflect.New(kind)
			fillFields(written.Elem().Field(i), new(int))

			read := reflect.New(kind).Interface().(encodable)
			err := decode(encode(written.Interface().(encodable)), read)
			if err != nil || !reflect.DeepEqual(read, written.Interface()) {
				t.Errorf("%s.%s is read as %+v, %v", kind.Name(), kind.Field(i).Name, read, err)
			}

			var op leveledOp
			switch read := read.(type) {
			case *Spec:
				op = &Submit{Tasks: []Spec{*read}}
			case *Ending:
				op = &FinishAll{Ends: []Finish{{}, {Ending: *read}}}
			}
			if op != nil && fmt.Sprint(op.level()) != fieldLevel {
				t.Errorf("%s.%s does not wait for its level", kind.Name(), kind.Field(i).Name)
			}
		}
	}
}
