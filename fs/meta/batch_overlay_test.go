package meta

import (
	"fmt"
	"testing"
)

// The overlay changes in place while no view is open. An open view must keep showing the names of its beginning.
func TestOpenOverlayViewsDoNotChange(t *testing.T) {
	d := newDriveForSnapshots(t)
	f := d.createFile("f")
	r := d.kv.At(d.kv.Newest())
	defer r.Close()

	var o Overlay
	var written []string
	views := map[int]*StateView{} // by their number of names
	for i := 1; i <= 100; i++ {
		if _, _, err := o.Try(r, d.Session(), uint64(i), Link{Ino: f, Dir: Root, Name: fmt.Sprint(i)}); err != nil {
			t.Fatal(err)
		}
		o.AcceptLastTry()
		keys, _ := o.LastTryWrites()
		written = append(written, keys...)
		if v := o.View(d.kv.At(d.kv.Newest()), 1); i%25 == 0 {
			views[i+1] = v
		} else {
			v.Close()
		}
	}

	o.Drop(written)
	if o.Len() != 0 {
		t.Errorf("%d keys are left", o.Len())
	}
	for want, v := range views {
		names := len(must(v.List(Root, 0, 1000)))
		links := must(v.Stat(f)).Nlink
		if names != want || int(links) != want {
			t.Errorf("%d names and %d links, want %d", names, links, want)
		}
		v.Close()
	}
}
