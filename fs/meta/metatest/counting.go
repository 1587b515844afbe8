package metatest

import (
	"dfs/blockstore/kv"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// CountingView returns a view of the newest state that adds the number of keys that it reads to *reads.
func CountingView(m *state.Machine, reads *int) *meta.StateView {
	r, index := m.At(0)
	return meta.NewView(countingReader{r, reads}, index)
}

type countingReader struct {
	kv.Reader
	reads *int
}

func (c countingReader) Get(key []byte) ([]byte, bool, error) {
	*c.reads++
	return c.Reader.Get(key)
}

func (c countingReader) Scan(prefix, from []byte, fn func(k, v []byte) bool) error {
	return c.Reader.Scan(prefix, from, func(k, v []byte) bool {
		*c.reads++
		return fn(k, v)
	})
}
