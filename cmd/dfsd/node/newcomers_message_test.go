package node

import (
	"reflect"
	"testing"

	"dfs/cluster"
)

func FuzzNewcomers(f *testing.F) {
	f.Add((&Newcomers{[]Newcomer{{cluster.PeerID{1}, "a:1"}, {cluster.PeerID{2}, ""}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m, again Newcomers
		if m.Decode(b) != nil {
			return
		}
		if err := again.Decode(m.Append(nil)); err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v became %+v, %v", m, again, err)
		}
	})
}
