package cluster

import (
	"crypto/rand"
	"strconv"
	"strings"
	"time"

	"dfs/net/fault"
)

// Epoch identifies the time between two recoveries of a cluster from a lost majority. The zero value is the time
// before the first recovery. Peers of different epochs have different logs, so they refuse each other and exchange
// nothing else.
type Epoch struct {
	Number uint64  `json:"number"` // number of recoveries so far
	ID     EpochID `json:"id"`     // random, because two survivors may be recovered independently

	// Index and Term of the last log entry of the recovered peer, in the epoch before. Any later entry of another
	// peer of that epoch exists on that peer only.
	Index uint64    `json:"index"`
	Term  uint64    `json:"term"`
	Began time.Time `json:"began"`
}

// EpochID distinguishes epochs with the same number.
type EpochID [5]byte

// MarshalText and UnmarshalText encode an id in JSON as 8 lower-case characters.
func (id EpochID) MarshalText() ([]byte, error) { return []byte(idEncoding.EncodeToString(id[:])), nil }

func (id *EpochID) UnmarshalText(text []byte) error {
	b, err := idEncoding.DecodeString(string(text))
	if err != nil || len(b) != len(id) {
		return fault.New("parse epoch", fault.Invalid, "%q", text)
	}
	copy(id[:], b)
	return nil
}

// Next returns the epoch after e, for the recovery of a peer whose log ends at index with an entry of term.
func (e Epoch) Next(index, term uint64, now time.Time) Epoch {
	next := Epoch{Number: e.Number + 1, Index: index, Term: term, Began: now.UTC().Truncate(time.Second)}
	rand.Read(next.ID[:])
	return next
}

// IsZero reports whether the cluster was never recovered.
func (e Epoch) IsZero() bool { return e.Number == 0 }

// Same reports whether e and other are the same epoch.
func (e Epoch) Same(other Epoch) bool { return e.Number == other.Number && e.ID == other.ID }

// String returns the number and the random part, such as "2-abcdefgh", or "0" for the zero value. It is unique to the
// epoch.
func (e Epoch) String() string {
	if e.IsZero() {
		return "0"
	}
	return strconv.FormatUint(e.Number, 10) + "-" + idEncoding.EncodeToString(e.ID[:])
}

// ParseEpoch is the inverse of String. Its result lacks the other fields. It returns fault.Invalid for other texts.
func ParseEpoch(s string) (e Epoch, err error) {
	if s == "0" {
		return e, nil
	}
	number, id, _ := strings.Cut(s, "-")
	e.Number, err = strconv.ParseUint(number, 10, 64)
	if err != nil || e.ID.UnmarshalText([]byte(id)) != nil || e.Number == 0 || e.String() != s {
		return Epoch{}, fault.New("parse epoch", fault.Invalid, "%q", s)
	}
	return e, nil
}
