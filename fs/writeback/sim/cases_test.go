package sim

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"dfs/fs/writeback"
)

// A write covers old and appended bytes. The session ends, so the appended bytes need a commit of their own, and the
// daemon is killed before it. Only a close promises that the whole write survives.
func TestKillBetweenTheCommitsOfOneWrite(t *testing.T) {
	for closed, size := range map[bool]int64{false: 500, true: 600} {
		s := &sim{r: rand.New(rand.NewPCG(0, 0)), disk: newDisk(), hash: func(string) {}}
		if err := s.begin(); err != nil {
			t.Fatal(err)
		}
		m := s.mounts[0]
		old, appended, both := bytes.Repeat([]byte("o"), 500), make([]byte, 100), bytes.Repeat([]byte("n"), 100)
		m.file.Write(s.moment(m), 0, old)
		m.finish()
		s.model.restart(s.model.newest().write(0, old))
		m.file.Append(s.moment(m), appended)
		s.model.change(func(c content) content { return c.write(500, appended) })
		m.file.Write(s.moment(m), 450, both)
		s.model.change(func(c content) content { return c.write(450, both) })
		if closed {
			m.close(true)
		}
		want := s.model.newest().truncate(size)

		m.appendedInPlace = true
		m.renew()
		m.file.EndDelegation()
		for x := m.flush(writeback.How{}); !x.ended; {
			m.carry(x)
		}
		m.killAndCompare()
		if got, _ := m.read(); s.fault != "" || got != want {
			t.Errorf("closed %v: the next daemon finds %v, want %v; %s", closed, got, want, s.fault)
		}
	}
}
