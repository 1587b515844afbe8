package state

import (
	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// QuotaStage says how much of a directory's quota is used.
type QuotaStage uint8

// The stages of a quota, in rising order. Their numbers are stored.
const (
	QuotaHasSpace QuotaStage = iota
	QuotaNearlyFull
	QuotaFull
)

// QuotaAlarm records the events that were raised about a directory's quota. The zero value is not stored.
type QuotaAlarm struct {
	Reported QuotaStage // the highest stage that was reported since the use was last low

	// The times of the latest events that reported at least these stages, in UTC nanoseconds; 0: none.
	NearlyFullAt, FullAt int64
}

func (q *QuotaAlarm) fields(f *wire.FieldCodec) {
	wire.Byte(f, &q.Reported)
	wire.Ints(f, &q.NearlyFullAt, &q.FullAt)
}

// SetQuotaAlarm replaces the alarm of a directory, and adds its event in the same step. It returns fault.Conflict
// unless the present alarm is Old. So a change of the leader or a crash neither repeats nor loses the event.
type SetQuotaAlarm struct {
	Dir      uint64 // the inode number
	Old, New QuotaAlarm
	Event    ClusterEventNotice // none if its Kind is ""
}

func (SetQuotaAlarm) factNumber() byte { return 21 }
func (SetQuotaAlarm) level() uint32    { return level.Level28 }

func (s *SetQuotaAlarm) fields(f *wire.FieldCodec) {
	wire.Uints(f, &s.Dir)
	s.Old.fields(f)
	s.New.fields(f)
	s.Event.fields(f)
}

func (a *clusterOpApplier) setQuotaAlarm(f SetQuotaAlarm) error {
	key := quotaAlarmKey(f.Dir)
	var present QuotaAlarm
	b, found, err := a.tx.Get(key)
	if err == nil && found {
		present, err = decodeQuotaAlarm(b)
	}
	if err != nil {
		return err
	}
	if present != f.Old {
		return fault.New("quota alarm", fault.Conflict, "the alarm of directory %d has changed", f.Dir)
	}

	if f.New == (QuotaAlarm{}) {
		err = a.tx.Delete(key)
	} else {
		err = a.tx.Set(key, wire.AppendFields(nil, f.New.fields))
	}
	if err != nil || f.Event.Kind == "" {
		return err
	}
	return a.addNotice(AddNotice{f.Event})
}

func decodeQuotaAlarm(b []byte) (alarm QuotaAlarm, err error) {
	err = wire.ReadFields(b, alarm.fields)
	return alarm, wrapCorrupt("quota alarm", err)
}

// QuotaAlarms returns the stored alarms by the inode numbers of their directories.
func (v View) QuotaAlarms() (map[uint64]QuotaAlarm, error) {
	alarms := map[uint64]QuotaAlarm{}
	var decodeErr error
	err := v.r.Scan(quotaAlarmPrefix, nil, func(k, b []byte) bool {
		alarms[numberAt(k)], decodeErr = decodeQuotaAlarm(b)
		return decodeErr == nil
	})
	if err == nil {
		err = decodeErr
	}
	return alarms, err
}
