package state

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// Encryption is the progress of the encryption of data that was stored before the cluster had a data key. Times are
// UTC nanoseconds. It is in the log, so that the next leader continues.
type Encryption struct {
	Began int64 // start of the last run; 0: there was none
	Ended int64 // 0: it has not ended
	Done  int64 // bytes encrypted in that run
	Left  int64 // bytes that were still plain at the last report
	Note  string
}

// Runs reports whether a run has begun and not ended.
func (e Encryption) Runs() bool { return e.Began != 0 && e.Ended == 0 }

// SetEncryption changes the progress of the encryption.
type SetEncryption struct{ Encryption }

func (SetEncryption) fact() byte    { return 15 }
func (SetEncryption) level() uint32 { return level.Encryption }

func (f SetEncryption) append(b []byte) []byte { return appendEncryption(b, f.Encryption) }

func appendEncryption(b []byte, e Encryption) []byte {
	for _, n := range []int64{e.Began, e.Ended, e.Done, e.Left} {
		b = wire.AppendInt(b, n)
	}
	return wire.AppendString(b, e.Note[:min(len(e.Note), textMax)])
}

func readEncryption(d *wire.Reader) Encryption {
	return Encryption{Began: d.Int(), Ended: d.Int(), Done: d.Int(), Left: d.Int(), Note: d.String(textMax)}
}

func (a *factApplier) setEncryption(f SetEncryption) error {
	return a.tx.Set(encryptionKey, appendEncryption(nil, f.Encryption))
}

// Encryption returns the progress of the encryption.
func (v View) Encryption() (Encryption, error) {
	b, ok, err := v.r.Get(encryptionKey)
	if err != nil || !ok {
		return Encryption{}, err
	}
	d := wire.NewReader(b)
	e := readEncryption(d)
	return e, corrupt("encryption", d.Done())
}
