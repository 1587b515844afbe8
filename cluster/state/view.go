package state

import (
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// kvReader is the part of a kv.Reader that a View needs.
type kvReader interface {
	Get(key []byte) ([]byte, bool, error)
	Scan(prefix, from []byte, fn func(key, value []byte) bool) error
}

// View reads the facts at one index. It is as safe for concurrent use as its reader.
type View struct{ r kvReader }

// NewView returns a view of the facts in r, a kv.Reader from Machine.At. The caller must close r.
func NewView(r kvReader) View { return View{r: r} }

// Genesis returns the start of the cluster, or fault.NotExist if the cluster has not begun.
func (v View) Genesis() (Genesis, error) {
	b, ok, err := v.r.Get(genesisKey)
	if err != nil {
		return Genesis{}, err
	}
	if !ok {
		return Genesis{}, fault.New("genesis", fault.NotExist, "the cluster has not begun")
	}
	f, err := decodeFact(wire.NewReader(append([]byte{Genesis{}.factNumber()}, b...)))
	if err != nil {
		return Genesis{}, wrapCorrupt("genesis", err)
	}
	return f.(Genesis), nil
}

// Members returns all members, sorted by ID.
func (v View) Members() (members []cluster.Member, err error) {
	err = v.scanPrefix(memberPrefix, func(_, b []byte) (err error) {
		m, err := DecodeMember(b)
		members = append(members, m)
		return wrapCorrupt("member", err)
	})
	return members, err
}

// Member returns one member, or fault.NotExist.
func (v View) Member(id cluster.PeerID) (cluster.Member, error) {
	m, ok, err := readMemberAt(v.r, id)
	if err == nil && !ok {
		err = noMemberError(id)
	}
	return m, err
}

// Tokens returns all tokens that were not revoked, sorted by ID. Used-up and expired ones are included.
func (v View) Tokens() (tokens []JoinToken, err error) {
	err = v.scanPrefix(tokenPrefix, func(_, b []byte) error {
		t, err := decodeToken(b)
		tokens = append(tokens, t)
		return err
	})
	return tokens, err
}

// Token returns one token, or fault.NotExist.
func (v View) Token(id JoinTokenID) (JoinToken, error) {
	b, ok, err := v.r.Get(tokenKey(id))
	if err != nil {
		return JoinToken{}, err
	}
	if !ok {
		return JoinToken{}, fault.New("token", fault.NotExist, "%x", id)
	}
	return decodeToken(b)
}

func decodeToken(b []byte) (t JoinToken, err error) {
	err = wire.ReadFields(b, t.fields)
	return t, wrapCorrupt("token", err)
}

// Sessions returns all sessions that have not ended, oldest first.
func (v View) Sessions() (sessions []Session, err error) {
	err = v.scanPrefix(sessionPrefix, func(k, b []byte) error {
		s, err := decodeSession(numberAt(k), b)
		sessions = append(sessions, s)
		return err
	})
	slices.SortStableFunc(sessions, func(a, b Session) int {
		return int(min(max(int64(a.Opened)-int64(b.Opened), -1), 1))
	})
	return sessions, err
}

// Session returns one session, or fault.NotExist if it was never opened or has ended.
func (v View) Session(id uint64) (Session, error) {
	s, ok, err := readSession(v.r, id)
	if err == nil && !ok {
		err = fault.New("session", fault.NotExist, "%x", id)
	}
	return s, err
}

func (v View) scanPrefix(prefix []byte, fn func(k, b []byte) error) error {
	var fnErr error
	err := v.r.Scan(prefix, nil, func(k, b []byte) bool {
		fnErr = fn(k, b)
		return fnErr == nil
	})
	if err != nil {
		return err
	}
	return fnErr
}

func readMemberAt(r kvReader, id cluster.PeerID) (cluster.Member, bool, error) {
	b, ok, err := r.Get(memberKey(id))
	if err != nil || !ok {
		return cluster.Member{}, false, err
	}
	m, err := DecodeMember(b)
	return m, err == nil, wrapCorrupt("member", err)
}
