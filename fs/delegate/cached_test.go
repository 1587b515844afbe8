package delegate_test

import (
	"slices"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/delegate"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

// invalidationRecorder notes which attributes the kernel must drop.
type invalidationRecorder struct {
	alwaysLeased
	inos []meta.Ino
}

func (d *invalidationRecorder) InvalidateAttrs(ino meta.Ino) { d.inos = append(d.inos, ino) }

// The kernel may keep the attributes of a delegated directory while names are made in it, and drops them with each.
func TestKernelKeepsAttributesOfDirectoryInUse(t *testing.T) {
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{})
	if err != nil {
		t.Fatal(err)
	}
	l := &fakeLog{Local: local}
	d := &invalidationRecorder{alwaysLeased: alwaysLeased{coherencetest.SingleMount{Store: l}}}
	m := delegate.New(l, d, delegate.Options{Session: l.Session()})
	l.Machine().Subscribe(changeForwarder{m})

	create := func(dir meta.Ino, name string, kind meta.InodeType) meta.Inode {
		t.Helper()
		r, err := m.Apply(t.Context(), meta.Create{
			Dir:      dir,
			Name:     name,
			Type:     kind,
			Mode:     0o755,
			Time:     1,
			Delegate: true,
		})
		if err != nil {
			t.Fatal(err)
		}
		return r.Inode
	}

	dir := create(meta.Root, "dir", meta.Dir).Ino
	for _, name := range []string{"a", "b", "c"} { // the log gets none of them
		d.inos = nil
		create(dir, name, meta.File)
		if asked := name != "a"; slices.Contains(d.inos, dir) != asked {
			t.Errorf("%s: the kernel dropped the attributes of %v", name, d.inos)
		}

		var st meta.Inode
		valid, err := m.Read(t.Context(), coherence.Attr(dir), func(v meta.View) (err error) {
			st, err = v.Stat(dir)
			return err
		})
		if err != nil || valid <= 0 || st.Size != int64(name[0]-'a'+1) {
			t.Errorf("%s: %d names, valid for %v, %v", name, st.Size, valid, err)
		}
	}
}
