package state

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// EncryptionProgress is the progress of the encryption of data that was stored before the cluster had a data key. Times
// are UTC nanoseconds. It is in the log, so that the next leader continues.
type EncryptionProgress struct {
	Began int64 // start of the last run; 0: there was none
	Ended int64 // 0: it has not ended
	Done  int64 // bytes encrypted in that run
	Left  int64 // bytes that were still plain at the last report
	Note  string
}

// IsRunning reports whether a run has begun and not ended.
func (e EncryptionProgress) IsRunning() bool { return e.Began != 0 && e.Ended == 0 }

// SetEncryptionProgress changes the progress of the encryption.
type SetEncryptionProgress struct{ EncryptionProgress }

func (SetEncryptionProgress) factNumber() byte { return 15 }
func (SetEncryptionProgress) level() uint32    { return level.Encryption }

func (e *EncryptionProgress) fields(f *wire.FieldCodec) {
	wire.Ints(f, &e.Began, &e.Ended, &e.Done, &e.Left)
	wire.ClippedString(f, &e.Note, textMax)
}

func (a *clusterOpApplier) setEncryption(f SetEncryptionProgress) error {
	return a.tx.Set(encryptionKey, wire.AppendFields(nil, f.fields))
}

// Encryption returns the progress of the encryption.
func (v View) Encryption() (EncryptionProgress, error) {
	b, ok, err := v.r.Get(encryptionKey)
	if err != nil || !ok {
		return EncryptionProgress{}, err
	}
	var e EncryptionProgress
	err = wire.ReadFields(b, e.fields)
	return e, wrapCorrupt("encryption", err)
}
