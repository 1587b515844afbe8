package plane

import (
	"reflect"
	"testing"

	"dfs/cluster/level"
)

// Each added field survives the encoding, also if it is the only one that is set.
func TestAddedFieldsAreEncoded(t *testing.T) {
	for _, record := range []encodable{&Spec{}, &Ready{}, &Attempt{}, &Report{}} {
		kind := reflect.TypeOf(record).Elem()
		for i := range kind.NumField() {
			if kind.Field(i).Tag.Get("level") == "" {
				continue
			}
			written := reflect.New(kind)
			fill(written.Elem().Field(i), new(int))

			read := reflect.New(kind).Interface().(encodable)
			err := decode(encode(written.Interface().(encodable)), read)
			if err != nil || !reflect.DeepEqual(read, written.Interface()) {
				t.Errorf("%s.%s is read as %+v, %v", kind.Name(), kind.Field(i).Name, read, err)
			}
			if spec, ok := read.(*Spec); ok && (&Submit{Tasks: []Spec{*spec}}).level() != level.WayBack {
				t.Errorf("Spec.%s does not wait for its level", kind.Field(i).Name)
			}
		}
	}
}
