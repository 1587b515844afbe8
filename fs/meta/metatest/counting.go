package metatest

import (
	"dfs/blockstore/kv"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// Counting returns a view of the newest state that adds the number of keys that it reads to *reads.
func Counting(m *state.Machine, reads *int) *meta.Image {
	r, at := m.At(0)
	return meta.NewView(counting{r, reads}, at)
}

type counting struct {
	kv.Reader
	reads *int
}

func (c counting) Get(key []byte) ([]byte, bool, error) {
	*c.reads++
	return c.Reader.Get(key)
}

func (c counting) Scan(prefix, from []byte, fn func(k, v []byte) bool) error {
	return c.Reader.Scan(prefix, from, func(k, v []byte) bool {
		*c.reads++
		return fn(k, v)
	})
}
