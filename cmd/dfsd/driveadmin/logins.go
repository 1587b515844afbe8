package driveadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/events"
	"dfs/cluster/people"
	"dfs/cluster/roster"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/acl"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

const (
	KindLogins     = wire.KindAdmin + 44 // exchanges the logins of two peers
	loginsTimeout  = 3 * time.Second     // time limit for a peer's answer
	loginsInterval = time.Minute         // between two checks of this machine's accounts
	loginsMax      = 512 << 10           // bytes of a message
)

// peerUserAccounts is all that a peer knows of its people.
type peerUserAccounts struct {
	people.Logins
	Register people.UnixIDRegistry `json:"register,omitempty"`

	Who    string                     `json:"who,omitempty"`    // a question for the Person with this name
	Person *mount.WindowsUserIdentity `json:"person,omitempty"` // nil: the answering machine has no such account
}

func (a peerUserAccounts) equal(o peerUserAccounts) bool {
	return a.Logins.Equal(o.Logins) && slices.Equal(a.Register, o.Register)
}

func (a peerUserAccounts) message() *userAccountsMessage {
	doc, _ := json.Marshal(a) // texts and numbers cannot fail
	return &userAccountsMessage{doc}
}

// userAccountsMessage is the question and the answer: the sender's peerUserAccounts in JSON.
type userAccountsMessage struct{ Doc []byte }

func (*userAccountsMessage) Kind() wire.Kind             { return KindLogins }
func (m *userAccountsMessage) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *userAccountsMessage) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *userAccountsMessage) fields(f *wire.FieldCodec) { wire.CopiedBytes(f, &m.Doc, loginsMax) }

// UserAccountExchange compares the users and groups of all peers. A peer exchanges its own with each other one after
// its start, and again when they change. They are kept in memory only. The register travels with them, and is kept on
// disk.
type UserAccountExchange struct {
	Store     *drive.MetaStore
	Roster    *roster.Roster
	Net       *peer.Net
	Events    *events.RecentRing
	Register  *UIDRegisterFile
	IDs       people.IDs
	Everybody bool // other users than the daemon's can use this peer

	loginsByPeer sync.Map // the people.Logins of each cluster.PeerID, also of this peer
	sentAccounts sync.Map // the peerUserAccounts of this peer that each cluster.PeerID has

	initialWaitOver atomic.Bool // the peers that run have had time to answer
}

// Run keeps the other peers informed until ctx ends.
func (e *UserAccountExchange) Run(ctx context.Context) error {
	var conflictAlarm uidConflictAlarm
	for pause := time.Second; ; pause = min(2*pause, loginsInterval) {
		e.initialWaitOver.Store(pause == loginsInterval)
		e.exchange(ctx, false)
		self, _ := e.Roster.Member(e.Roster.Self)
		if text := conflictAlarm.dueEvent(e.knownConflicts(e.Roster.View()), self.Name,
			time.Now()); text != "" {
			e.Events.Add(numberTakenEvent, text)
		}
		if !clock.Sleep(ctx, pause) {
			return nil
		}
	}
}

// readOwnAccounts reads this machine's logins anew.
func (e *UserAccountExchange) readOwnAccounts() peerUserAccounts {
	own := e.IDs.Local(e.Everybody)
	e.loginsByPeer.Store(e.Roster.Self, own)
	e.updateRegister(nil)
	return peerUserAccounts{Logins: own, Register: e.Register.Get()}
}

// mergeReceived takes the logins of any peer, and the register of an admin.
func (e *UserAccountExchange) mergeReceived(
	from cluster.PeerID, m userAccountsMessage,
) (received peerUserAccounts, err error) {
	if err := json.Unmarshal(m.Doc, &received); err != nil {
		return received, fault.WrapKind("logins", fault.Invalid, err)
	}
	if sender, ok := e.Roster.Member(from); !ok || sender.Role != cluster.Admin {
		received.Register = nil
	}
	e.updateRegister(received.Register) // former people come before the accounts that have their numbers now
	e.loginsByPeer.Store(from, received.Checked())
	e.updateRegister(nil)
	return received, nil
}

// ServeLogins answers KindLogins.
func (e *UserAccountExchange) ServeLogins(
	_ context.Context, from cluster.PeerID, _ wire.Kind, b wire.UndecodedMessage,
) (wire.Message, error) {
	var m userAccountsMessage
	if err := b.DecodeInto(&m); err != nil {
		return nil, err
	}
	own := e.readOwnAccounts()
	theirs, err := e.mergeReceived(from, m)
	own.Register = e.Register.Get()
	own.Person = e.localPerson(theirs.Who, own.Logins)
	return own.message(), err
}

// exchange calls all peers, or only the living ones that lack this machine's present logins or register.
func (e *UserAccountExchange) exchange(ctx context.Context, toAll bool) {
	own := e.readOwnAccounts()

	ctx, cancel := context.WithTimeout(ctx, e.Net.ScaleTimeout(loginsTimeout))
	defer cancel()

	var calls sync.WaitGroup
	for _, p := range e.Roster.View().Peers {
		sent, ok := e.sentAccounts.Load(p.ID)
		if p.ID == e.Roster.Self || (!toAll && (p.Seen == cluster.Dead || (ok && own.equal(sent.(peerUserAccounts))))) {
			continue
		}
		calls.Go(func() {
			var reply userAccountsMessage
			if e.Net.Call(ctx, p.ID, own.message(), &reply) != nil {
				return
			}
			if theirs, err := e.mergeReceived(p.ID, reply); err == nil {
				e.sentAccounts.Store(p.ID, peerUserAccounts{
					Logins:   own.Logins,
					Register: own.Register.Merge(theirs.Register),
				})
			}
		})
	}
	calls.Wait()
}

// peersByRank returns the admins and then the other peers, each in the order in which they joined.
func peersByRank(v cluster.View) []cluster.Peer {
	return slices.SortedFunc(slices.Values(v.Peers), func(a, b cluster.Peer) int {
		return cmp.Or(cmp.Compare(min(a.Role, cluster.User), min(b.Role, cluster.User)),
			cmp.Compare(a.Joined, b.Joined))
	})
}

// knownMachines returns the peers whose logins are known, by rank, and the names of the others.
func (e *UserAccountExchange) knownMachines(v cluster.View) (machines []people.MachineLogins, unknown []string) {
	for _, p := range peersByRank(v) {
		if known, ok := e.loginsByPeer.Load(p.ID); ok {
			machines = append(machines, people.MachineLogins{Name: p.Name, Logins: known.(people.Logins)})
		} else {
			unknown = append(unknown, p.Name)
		}
	}
	return machines, unknown
}

// knownConflicts compares the logins that are known.
func (e *UserAccountExchange) knownConflicts(v cluster.View) []people.Conflict {
	machines, _ := e.knownMachines(v)
	conflicts, _ := e.Register.Get().Compare(machines, nil)
	return conflicts
}

// AccountsForJoiner returns the people of the drive, for people.FindSwap. It calls no other peer. The register stands
// in for the absent ones.
func (e *UserAccountExchange) AccountsForJoiner() []byte {
	own := e.readOwnAccounts()
	machines, _ := e.knownMachines(e.Roster.View())
	return people.EncodeAccounts(own.Register, machines)
}

// CompareLogins implements admin.PeopleHandler.
func (e *UserAccountExchange) CompareLogins(ctx context.Context) (admin.Logins, error) {
	e.exchange(ctx, true)
	machines, unknown := e.knownMachines(e.Roster.View())

	doc := admin.Logins{Unknown: unknown, LockedOut: e.lockedOutNote()}
	doc.Conflicts, doc.Fixes = e.Register.Get().Compare(machines, people.HasAccount)
	doc.Groups = map[uint32]string{}
	for _, m := range machines {
		for _, g := range m.Groups {
			doc.Groups[g.Drive] = cmp.Or(doc.Groups[g.Drive], g.Alias, g.Name)
		}
	}
	return doc, nil
}

// lockedOutNote finds the person who has both another name and another number here than on the first machine.
func (e *UserAccountExchange) lockedOutNote() string {
	if os.Getuid() <= 0 || e.IDs.Users != nil {
		return ""
	}

	v, err := e.Store.NewestFullView()
	if err != nil {
		return ""
	}
	defer v.Close()

	me := admin.CallerCredentials{UID: uint32(os.Getuid()), Groups: []uint32{uint32(os.Getgid())}}
	extraGroups, _ := os.Getgroups() // without them the note may be needless
	for _, g := range extraGroups {
		me.Groups = append(me.Groups, uint32(g))
	}

	root, err := v.Stat(meta.Root)
	if err != nil || root.UID == 0 || root.UID == me.UID {
		return ""
	}
	user := access.NewUser(access.ToDriveIDs(e.IDs, me), e.Roster.Role())
	if may, err := user.CanAccess(v, root, acl.MayWrite); may ||
		err != nil {
		return ""
	}

	pairs := fmt.Sprintf("map-user %d=%s", me.UID, e.numberWithName(people.User, root.UID))
	if root.GID != 0 && root.GID != me.Groups[0] {
		pairs += fmt.Sprintf(" map-group %d=%s", me.Groups[0], e.numberWithName(people.Group, root.GID))
	}
	return fmt.Sprintf("%s cannot create files at the top of the drive, which belongs to user %d; if that is the same "+
		"person: dfsd config set %s", admin.UserName(int(me.UID)), root.UID, pairs)
}

// numberWithName returns a number of the drive as the right side of a pair, with its name if a peer has one.
func (e *UserAccountExchange) numberWithName(k people.Kind, number uint32) string {
	for _, id := range e.Roster.IDs() {
		known, _ := e.loginsByPeer.Load(id)
		logins, _ := known.(people.Logins)
		for _, one := range logins.Of(k) {
			if one.Drive == number && one.Name != "" {
				return fmt.Sprintf("%s:%d", cmp.Or(one.Alias, one.Name), number)
			}
		}
	}
	return fmt.Sprint(number)
}

// statusNote returns the part of the status about a number that means two accounts, or "".
func (e *UserAccountExchange) statusNote(v cluster.View) string {
	if conflicts := e.knownConflicts(v); len(conflicts) > 0 && conflicts[0].Shared {
		return sharedNumberText(conflicts[0])
	}
	return ""
}
