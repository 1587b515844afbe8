package state

import (
	"fmt"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// applyFact applies one proposal with TagFacts. If sessions ended or members changed, it notifies the parts.
func (e *entryApplier) applyFact(
	tx *proposalWriteOverlay, propCtx ProposalContext, body []byte,
) ([]byte, []SubMachineChange, error) {
	fact, err := decodeFact(wire.NewReader(body))
	if err != nil {
		return nil, nil, err
	}

	applier := clusterOpApplier{tx: tx, proposal: propCtx}
	if err := applier.checkRole(fact); err != nil {
		return nil, nil, err
	}
	payload, err := applier.apply(fact)
	if err != nil {
		return nil, nil, err
	}

	if applier.summary.NonAdmin {
		e.machine.hasNonAdmins.Store(true) // before the next proposal of this entry
	}

	changes := []SubMachineChange{{Tag: TagFacts, What: &applier.summary}}
	open, _ := fact.(OpenSession)
	for _, s := range applier.summary.Ended {
		more, err := e.notifyParts(tx, propCtx, SessionEnded{Session: s, Inherited: open.Inherits})
		if err != nil {
			return nil, nil, err
		}
		changes = append(changes, more...)
	}

	if applier.summary.Members {
		v := View{r: tx}
		members, err := v.Members()
		if err != nil {
			return nil, nil, err
		}
		more, err := e.notifyParts(tx, propCtx, MembersChanged{Members: members})
		if err != nil {
			return nil, nil, err
		}
		changes = append(changes, more...)
	}
	return payload, changes, nil
}

// clusterOpApplier applies one fact.
type clusterOpApplier struct {
	tx       Tx
	proposal ProposalContext
	summary  ClusterChangeSummary
}

func (a *clusterOpApplier) apply(f ClusterFactOp) ([]byte, error) {
	switch f := f.(type) {
	case Genesis:
		return nil, a.genesis(f)
	case AdmitMember:
		return a.admit(AdmitWithWrappingKey{AdmitMember: f})
	case AdmitWithWrappingKey:
		return a.admit(f)
	case SetMember:
		return a.setMember(f)
	case RemoveMember:
		return nil, a.removeMember(f)
	case CreateJoinToken:
		return nil, a.createToken(f)
	case RevokeJoinToken:
		return nil, a.revokeToken(f)
	case OpenSession:
		return nil, a.openSession(f)
	case EndSession:
		return nil, a.endSession(f)
	case SetNoOpenWritersFlag:
		return nil, a.setNoWriters(f)
	case RecordAcceptedDataLoss:
		return nil, a.countLoss()
	case RaiseFormatLevel:
		return nil, a.raiseFormatLevel(f)
	case AddNotice:
		return nil, a.addNotice(f)
	case SetQuotaAlarm:
		return nil, a.setQuotaAlarm(f)
	case SetMemberDowntime:
		return nil, a.setMemberDowntime(f)
	case SetEncryptionProgress:
		return nil, a.setEncryption(f)
	case SetRebalanceStatus:
		return nil, a.setBalancing(f)
	case SetBackup:
		return nil, a.setBackup(f)
	case AddDataKey:
		return nil, a.addDataKey(f)
	case RewrapKeys:
		return nil, a.rewrap(f)
	case SetRole:
		return a.setRole(f)
	}
	return nil, invalidError("fact %T", f)
}

func (a *clusterOpApplier) genesis(f Genesis) error {
	if _, ok, err := a.tx.Get(genesisKey); err != nil {
		return err
	} else if ok {
		return fault.New("genesis", fault.Exist, "the cluster has begun")
	}
	if err := a.tx.Set(genesisKey, wire.AppendFields(nil, f.fields)); err != nil {
		return err
	}
	a.summary.Genesis = true
	_, err := a.addMember(f.First, cluster.Admin)
	return err
}

func (a *clusterOpApplier) admit(f AdmitWithWrappingKey) ([]byte, error) {
	old, known, err := a.member(f.Member.ID)
	if err != nil {
		return nil, err
	}

	// A member that asks again, as after a lost reply, uses no token.
	if known && old.State != cluster.Lost {
		f.Member.Zone = old.Zone
		f.Member.Capacity = old.Capacity
		return a.saveMember(f.Member, old)
	}

	role, err := a.useToken(f.Token)
	if err != nil {
		return nil, err
	}
	if err := a.storeKeyCopy(f); err != nil {
		return nil, err
	}
	return a.addMember(f.Member, role)
}

// useToken lowers a token's remaining uses by one, and returns the role that it gives.
func (a *clusterOpApplier) useToken(id JoinTokenID) (cluster.Role, error) {
	v, ok, err := a.tx.Get(tokenKey(id))
	if err != nil {
		return 0, err
	}
	if !ok {
		return 0, fault.New("admit", fault.NotExist, "token %x: revoked, used up, or of another cluster", id)
	}
	t, err := decodeToken(v)
	switch {
	case err != nil:
		return 0, err
	case t.Expiry != 0 && a.proposal.Time >= t.Expiry:
		return 0, fault.New("admit", fault.Refused, "token %x has expired", id)
	case t.Uses == 0:
		return 0, fault.New("admit", fault.Refused, "token %x is used up", id)
	}
	t.Uses--
	a.summary.Tokens = true
	return t.Role, a.tx.Set(tokenKey(id), wire.AppendFields(nil, t.fields))
}

// addMember makes m a new member.
func (a *clusterOpApplier) addMember(m cluster.Member, role cluster.Role) ([]byte, error) {
	if len(m.Key) != 32 || cluster.IDOf(m.Key) != m.ID {
		return nil, invalidError("the key is not that of peer %s", m.ID)
	}

	v := View{r: a.tx}
	members, err := v.Members()
	if err != nil {
		return nil, err
	}
	if len(members) >= membersMax {
		return nil, fault.New("admit", fault.Quota, "%d members", len(members))
	}

	m.State = cluster.Alive
	m.Joined = a.proposal.Index
	b, err := a.saveMember(m, cluster.Member{State: m.State, Joined: m.Joined, Key: m.Key, Role: role})
	if err == nil {
		admitted, err := DecodeMember(b)
		a.summary.Admitted = &admitted
		return b, err
	}
	return nil, err
}

// saveMember stores m. It copies Key, State, Joined and Role from old, and makes the name unique.
func (a *clusterOpApplier) saveMember(m, old cluster.Member) ([]byte, error) {
	name, err := a.uniqueName(m.Name, m.ID)
	if err != nil {
		return nil, err
	}
	m.Name = name
	m.Key = old.Key
	m.State = old.State
	m.Joined = old.Joined
	m.Role = old.Role
	a.summary.Members = true
	a.summary.NonAdmin = a.summary.NonAdmin || m.Role != cluster.Admin
	b := AppendMember(nil, m)
	return b, a.tx.Set(memberKey(m.ID), b)
}

// uniqueName returns name, or name-2, name-3 and so on if another member has it.
func (a *clusterOpApplier) uniqueName(name string, id cluster.PeerID) (string, error) {
	v := View{r: a.tx}
	members, err := v.Members()
	if err != nil {
		return "", err
	}
	taken := map[string]bool{}
	for _, m := range members {
		if m.ID != id {
			taken[m.Name] = true
		}
	}

	if name == "" {
		name = "peer-" + id.Short()
	}
	candidate := name
	for n := 2; taken[candidate]; n++ {
		tail := fmt.Sprintf("-%d", n)
		candidate = name[:min(len(name), nameMax-len(tail))] + tail
	}
	return candidate, nil
}

func (a *clusterOpApplier) setMember(f SetMember) ([]byte, error) {
	m, ok, err := a.member(f.ID)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, noMemberError(f.ID)
	}

	if f.Mask&SetName != 0 {
		m.Name = f.Name
	}
	if f.Mask&SetAddr != 0 {
		m.Addr = f.Addr
		m.Others = f.Others
	}
	if f.Mask&SetZone != 0 {
		m.Zone = f.Zone
	}
	if f.Mask&SetHost != 0 {
		m.Host = f.Host
	}
	if f.Mask&SetCapacity != 0 {
		m.Capacity = max(f.Capacity, 0)
	}
	if f.Mask&SetNoStore != 0 {
		m.NoStore = f.NoStore
	}
	if f.Mask&SetNoAES != 0 {
		m.NoAES = f.NoAES
	}
	if f.Mask&SetVote != 0 {
		if f.Vote > cluster.VoteNo {
			return nil, invalidError("vote %d", f.Vote)
		}
		m.Vote = f.Vote
	}
	if f.Mask&SetCopyLater != 0 {
		m.CopyLater = max(f.CopyLater, 0)
	}
	if f.Mask&SetBehindSince != 0 {
		m.BehindSince = f.BehindSince
	}

	if f.Mask&SetState != 0 {
		if f.State == cluster.Suspect || f.State > cluster.Lost {
			return nil, invalidError("%v is no fact about a member", f.State)
		}
		if f.State == cluster.Lost && m.State != cluster.Lost {
			if err := a.checkNotLastAdmin(m); err != nil {
				return nil, err
			}
		}
		m.State = f.State
	}
	return a.saveMember(m, m)
}

func (a *clusterOpApplier) removeMember(f RemoveMember) error {
	m, ok, err := a.member(f.ID)
	if err != nil {
		return err
	}
	if !ok {
		return noMemberError(f.ID)
	}

	v := View{r: a.tx}
	members, err := v.Members()
	if err != nil {
		return err
	}
	if len(members) == 1 {
		return fault.New("remove member", fault.Refused, "it is the last one")
	}
	if err := a.checkNotLastAdmin(m); err != nil {
		return err
	}

	a.summary.Members = true
	a.summary.Removed = &m
	if err := a.tx.Delete(memberKey(f.ID)); err != nil {
		return err
	}
	if _, away, err := a.tx.Get(absenceKey(f.ID)); err != nil {
		return err
	} else if away {
		if err := a.tx.Delete(absenceKey(f.ID)); err != nil {
			return err
		}
	}

	if err := a.keepNameInBackups(m); err != nil {
		return err
	}

	// The removed peer knows the newest data key.
	if err := a.markDataKeyDue(); err != nil {
		return err
	}
	_, err = a.endSessionsOf(f.ID, ^uint64(0))
	return err
}

func (a *clusterOpApplier) createToken(f CreateJoinToken) error {
	v := View{r: a.tx}
	tokens, err := v.Tokens()
	if err != nil {
		return err
	}

	liveTokens := 0
	for _, t := range tokens { // Dead tokens are kept for a while, so that a joiner learns why its token does not work.
		if t.ID == f.Token.ID {
			return fault.New("token create", fault.Exist, "%x", t.ID)
		}
		if t.IsDead(a.proposal.Time) &&
			(len(tokens) >= tokensMax || (t.Expiry != 0 && t.Expiry+expiredTokenRetention <= a.proposal.Time)) {
			if err := a.tx.Delete(tokenKey(t.ID)); err != nil {
				return err
			}
			continue
		}
		liveTokens++
	}

	if liveTokens >= tokensMax {
		return fault.New("token create", fault.Quota, "%d tokens", liveTokens)
	}
	a.summary.Tokens = true
	return a.tx.Set(tokenKey(f.Token.ID), wire.AppendFields(nil, f.fields))
}

func (a *clusterOpApplier) revokeToken(f RevokeJoinToken) error {
	if _, ok, err := a.tx.Get(tokenKey(f.ID)); err != nil {
		return err
	} else if !ok {
		return fault.New("token revoke", fault.NotExist, "%x", f.ID)
	}
	a.summary.Tokens = true
	return a.tx.Delete(tokenKey(f.ID))
}

func (a *clusterOpApplier) openSession(f OpenSession) error {
	if s, known, err := readSession(a.tx, a.proposal.Session); err != nil {
		return err
	} else if known && s.Peer == f.Peer && s.Incarnation == f.Incarnation {
		return nil // a repeat: the first answer was lost
	} else if known {
		return fault.New("open session", fault.Exist, "%x", a.proposal.Session)
	}

	// A late repeat of its opening must not revive a session that has ended.
	if ended, _, err := NewView(a.tx).SessionEnd(a.proposal.Session); err != nil {
		return err
	} else if ended != 0 || a.proposal.Session == 0 {
		return errSessionEnded(a.proposal.Session)
	}

	_, hasGenesis, err := a.tx.Get(genesisKey)
	if err != nil {
		return err
	}
	if _, isMember, err := a.member(f.Peer); err != nil {
		return err
	} else if hasGenesis && !isMember {
		return fault.New("open session", fault.Refused, "%s is no member", f.Peer)
	}

	if newer, err := a.endSessionsOf(f.Peer, f.Incarnation); err != nil {
		return err
	} else if newer {
		return fault.New("open session", fault.Stale, "%s has a newer session", f.Peer)
	}

	a.summary.Opened = a.proposal.Session
	s := Session{
		ID:          a.proposal.Session,
		Peer:        f.Peer,
		Incarnation: f.Incarnation,
		Opened:      a.proposal.Index,
		Since:       a.proposal.Time,
		Low:         1,
	}
	return a.tx.Set(sessionKey(s.ID), s.encode())
}

// endSessionsOf ends a peer's sessions up to an incarnation and reports whether there is a newer one.
func (a *clusterOpApplier) endSessionsOf(id cluster.PeerID, incarnation uint64) (newer bool, err error) {
	v := View{r: a.tx}
	sessions, err := v.Sessions()
	if err != nil {
		return false, err
	}
	for _, s := range sessions {
		if s.Peer != id {
			continue
		}
		if s.Incarnation > incarnation {
			newer = true
		} else if err := a.endSession(EndSession{Session: s.ID}); err != nil {
			return false, err
		}
	}
	return newer, nil
}

func (a *clusterOpApplier) endSession(f EndSession) error {
	s, known, err := readSession(a.tx, f.Session)
	if err != nil || !known {
		return err
	}
	a.summary.Ended = append(a.summary.Ended, s.ID)
	return endSession(a.tx, a.proposal.Index, s, f.Silent)
}

func (a *clusterOpApplier) member(id cluster.PeerID) (cluster.Member, bool, error) {
	return readMemberAt(a.tx, id)
}

func noMemberError(id cluster.PeerID) error {
	return fault.New("member", fault.NotExist, "%s is no member", id)
}

func invalidError(format string, args ...any) error {
	return fault.New("facts", fault.Invalid, format, args...)
}
