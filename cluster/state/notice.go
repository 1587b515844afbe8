package state

import (
	"encoding/binary"
	"slices"

	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// ClusterEventNotice is a message to the people who use the cluster. The log keeps the last EventsMax.
type ClusterEventNotice struct {
	Seq  uint64 // from 1 on; given by the log
	Time int64  // UTC nanoseconds
	Peer cluster.PeerID
	Kind string // "peer away", "disk", ...
	Text string
}

// EventsMax is how many events are kept. It is part of the format.
const EventsMax = 1000

// Audit is the kind of notices about administrative acts. The acts of admins have a list of their own, also of
// EventsMax notices, so that other notices cannot push them out. The acts of other members go into the general list.
// Otherwise a machine with few rights could flood the admins' list.
const Audit = "audit"

// AddNotice adds a notice. The state machine assigns Seq.
type AddNotice struct{ ClusterEventNotice }

func (AddNotice) factNumber() byte { return 11 }

func (f AddNotice) level() uint32 {
	if f.Kind == Audit {
		return level.Roles
	}
	return level.Absences
}

func (e *ClusterEventNotice) fields(f *wire.FieldCodec) {
	wire.Uints(f, &e.Seq)
	wire.Ints(f, &e.Time)
	wire.Fixed(f, e.Peer[:])
	wire.ClippedString(f, &e.Kind, nameMax)
	wire.ClippedString(f, &e.Text, textMax)
}

// noticeListKeys holds the keys of one list of notices.
type noticeListKeys struct{ prefix, last []byte }

var (
	generalNotices = noticeListKeys{noticePrefix, lastNoticeKey}
	auditNotices   = noticeListKeys{auditPrefix, lastAuditKey}
)

func (k noticeListKeys) key(seq uint64) []byte {
	return binary.BigEndian.AppendUint64(k.prefix[:len(k.prefix):len(k.prefix)], seq)
}

func (a *clusterOpApplier) addNotice(f AddNotice) error {
	list := generalNotices
	lastSeq := uint64(0)
	if f.Kind == Audit && a.proposal.Role == cluster.Admin {
		list = auditNotices
	}

	b, found, err := a.tx.Get(list.last)
	if err != nil {
		return err
	}
	if found {
		d := wire.NewReader(b)
		lastSeq = d.Uint()
		if err := wrapCorrupt("number of the last event", d.Done()); err != nil {
			return err
		}
	}

	f.Seq = lastSeq + 1
	if f.Seq > EventsMax {
		if err := a.tx.Delete(list.key(f.Seq - EventsMax)); err != nil {
			return err
		}
	}
	if err := a.tx.Set(list.last, wire.AppendUint(nil, f.Seq)); err != nil {
		return err
	}
	return a.tx.Set(list.key(f.Seq), wire.AppendFields(nil, f.fields))
}

// Notices returns the remaining notices after a number, oldest first.
func (v View) Notices(after uint64) ([]ClusterEventNotice, error) {
	return v.notices(generalNotices, after)
}

// Audit returns the remaining notices about administrative acts, those of admins first, each the oldest first.
func (v View) Audit() ([]ClusterEventNotice, error) {
	adminActs, err := v.notices(auditNotices, 0)
	if err != nil {
		return nil, err
	}
	others, err := v.notices(generalNotices, 0)
	others = slices.DeleteFunc(others, func(e ClusterEventNotice) bool { return e.Kind != Audit })
	return append(adminActs, others...), err
}

func (v View) notices(list noticeListKeys, after uint64) (notices []ClusterEventNotice, err error) {
	var decodeErr error
	err = v.r.Scan(list.prefix, list.key(after+1), func(_, b []byte) bool {
		var e ClusterEventNotice
		decodeErr = wrapCorrupt("event", wire.ReadFields(b, e.fields))
		notices = append(notices, e)
		return decodeErr == nil
	})
	if err == nil {
		err = decodeErr
	}
	return notices, err
}
