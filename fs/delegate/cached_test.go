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

func (r *invalidationRecorder) InvalidateAttrs(ino meta.Ino) { r.inos = append(r.inos, ino) }

// The kernel may keep the attributes of a delegated directory while names are made in it, and drops them with each.
func TestKernelKeepsAttributesOfDirectoryInUse(t *testing.T) {
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{})
	if err != nil {
		t.Fatal(err)
	}
	l := &fakeLog{Local: local}
	recorder := &invalidationRecorder{alwaysLeased: alwaysLeased{coherencetest.SingleMount{Store: l}}}
	manager := delegate.New(l, recorder, delegate.Options{Session: l.Session()})
	l.Machine().Subscribe(changeForwarder{manager})

	createInode := func(dir meta.Ino, name string, kind meta.InodeType) meta.Inode {
		t.Helper()
		result, err := manager.Apply(t.Context(), meta.Create{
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
		return result.Inode
	}

	dir := createInode(meta.Root, "dir", meta.Dir).Ino
	for _, name := range []string{"a", "b", "c"} { // the log gets none of them
		recorder.inos = nil
		createInode(dir, name, meta.File)
		if wantDropped := name != "a"; slices.Contains(recorder.inos, dir) != wantDropped {
			t.Errorf("%s: the kernel dropped the attributes of %v", name, recorder.inos)
		}

		var st meta.Inode
		validity, err := manager.Read(t.Context(), coherence.Attr(dir), func(v meta.View) (err error) {
			st, err = v.Stat(dir)
			return err
		})
		if err != nil || validity <= 0 || st.Size != int64(name[0]-'a'+1) {
			t.Errorf("%s: %d names, valid for %v, %v", name, st.Size, validity, err)
		}
	}
}
