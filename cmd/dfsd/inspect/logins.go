package inspect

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
	"dfs/cluster/level"
	"dfs/cluster/people"
	"dfs/cluster/roster"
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
	KindLogins     = wire.KindAdmin + 44 // exchanges the logins of two peers; needs level.Homes
	loginsTimeout  = 3 * time.Second     // time limit for a peer's answer
	loginsInterval = time.Minute         // between two checks of this machine's accounts
	loginsMax      = 512 << 10           // bytes of a message
)

// loginsDoc is all that a peer knows of its people. Versions up to 0.5.0 ignore the register.
type loginsDoc struct {
	people.Logins
	Register people.UnixIDRegistry `json:"register,omitempty"`

	Who    string                     `json:"who,omitempty"`    // a question for the Person with this name
	Person *mount.WindowsUserIdentity `json:"person,omitempty"` // nil: the answering machine has no such account
}

func (d loginsDoc) equal(o loginsDoc) bool {
	return d.Logins.Equal(o.Logins) && slices.Equal(d.Register, o.Register)
}

func (d loginsDoc) message() *loginsMessage {
	doc, _ := json.Marshal(d) // texts and numbers cannot fail
	return &loginsMessage{doc}
}

// loginsMessage is the question and the answer: the sender's loginsDoc in JSON.
type loginsMessage struct{ Doc []byte }

func (*loginsMessage) Kind() wire.Kind             { return KindLogins }
func (m *loginsMessage) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *loginsMessage) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *loginsMessage) fields(f *wire.FieldCodec) { wire.OwnBytes(f, &m.Doc, loginsMax) }

// LoginExchange compares the users and groups of all peers. A peer exchanges its own with each other one after its
// start, and again when they change. They are kept in memory only. The register travels with them, and is kept on disk.
type LoginExchange struct {
	Store     *drive.MetaStore
	Roster    *roster.Roster
	Net       *peer.Net
	Events    *events.RecentRing
	Register  *RegisterFile
	IDs       people.IDs
	Everybody bool // other users than the daemon's can use this peer

	known sync.Map // the people.Logins of each cluster.PeerID, also of this peer
	sent  sync.Map // the loginsDoc of this peer that each cluster.PeerID has

	waited atomic.Bool // the peers that run have had time to answer
}

// Run keeps the other peers informed until ctx ends.
func (l *LoginExchange) Run(ctx context.Context) error {
	var conflicts conflictAlarm
	for pause := time.Second; ; pause = min(2*pause, loginsInterval) {
		l.waited.Store(pause == loginsInterval)
		l.exchange(ctx, false)
		self, _ := l.Roster.Member(l.Roster.Self)
		if text := conflicts.dueEvent(l.compare(l.Roster.View()).Conflicts, self.Name, time.Now()); text != "" {
			l.Events.Add(numberTakenEvent, text)
		}
		if !clock.Sleep(ctx, pause) {
			return nil
		}
	}
}

// readOwn reads this machine's logins anew.
func (l *LoginExchange) readOwn() loginsDoc {
	own := l.IDs.Local(l.Everybody)
	l.known.Store(l.Roster.Self, own)
	l.updateRegister(nil)
	return loginsDoc{Logins: own, Register: l.Register.Get()}
}

// mergeReceived takes the logins of any peer, and the register of an admin.
func (l *LoginExchange) mergeReceived(from cluster.PeerID, m loginsMessage) (theirs loginsDoc, err error) {
	if err := json.Unmarshal(m.Doc, &theirs); err != nil {
		return theirs, fault.WrapKind("logins", fault.Invalid, err)
	}
	if sender, ok := l.Roster.Member(from); !ok || sender.Role != cluster.Admin {
		theirs.Register = nil
	}
	l.updateRegister(theirs.Register) // former people come before the accounts that have their numbers now
	l.known.Store(from, theirs.Checked())
	l.updateRegister(nil)
	return theirs, nil
}

// ServeLogins answers KindLogins.
func (l *LoginExchange) ServeLogins(
	_ context.Context, from cluster.PeerID, _ wire.Kind, b wire.UndecodedMessage,
) (wire.Message, error) {
	var m loginsMessage
	if err := b.DecodeInto(&m); err != nil {
		return nil, err
	}
	own := l.readOwn()
	theirs, err := l.mergeReceived(from, m)
	own.Register = l.Register.Get()
	own.Person = l.localPerson(theirs.Who, own.Logins)
	return own.message(), err
}

// exchange calls all peers, or only the living ones that lack this machine's present logins or register.
func (l *LoginExchange) exchange(ctx context.Context, toAll bool) {
	own := l.readOwn()
	if l.Store.Machine.Level() < level.Homes {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, l.Net.ScaleTimeout(loginsTimeout))
	defer cancel()

	var calls sync.WaitGroup
	for _, p := range l.Roster.View().Peers {
		sent, ok := l.sent.Load(p.ID)
		if p.ID == l.Roster.Self || (!toAll && (p.Seen == cluster.Dead || (ok && own.equal(sent.(loginsDoc))))) {
			continue
		}
		calls.Go(func() {
			var reply loginsMessage
			if l.Net.Call(ctx, p.ID, own.message(), &reply) != nil {
				return
			}
			if theirs, err := l.mergeReceived(p.ID, reply); err == nil {
				l.sent.Store(p.ID, loginsDoc{Logins: own.Logins, Register: own.Register.Merge(theirs.Register)})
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
func (l *LoginExchange) knownMachines(v cluster.View) (machines []people.MachineLogins, unknown []string) {
	for _, p := range peersByRank(v) {
		if known, ok := l.known.Load(p.ID); ok {
			machines = append(machines, people.MachineLogins{Name: p.Name, Logins: known.(people.Logins)})
		} else {
			unknown = append(unknown, p.Name)
		}
	}
	return machines, unknown
}

// compare uses the logins that are known.
func (l *LoginExchange) compare(v cluster.View) admin.Logins {
	machines, unknown := l.knownMachines(v)
	doc := admin.Logins{Unknown: unknown}
	doc.Conflicts, doc.Fixes = l.Register.Get().Compare(machines)
	doc.Groups = map[uint32]string{}
	for _, m := range machines {
		for _, g := range m.Groups {
			doc.Groups[g.Drive] = cmp.Or(doc.Groups[g.Drive], g.Alias, g.Name)
		}
	}
	return doc
}

// CompareLogins implements admin.ManagedPeer.
func (l *LoginExchange) CompareLogins(ctx context.Context) (admin.Logins, error) {
	l.exchange(ctx, true)
	doc := l.compare(l.Roster.View())
	doc.LockedOut = l.lockedOutNote()
	return doc, nil
}

// lockedOutNote finds the person who has both another name and another number here than on the first machine.
func (l *LoginExchange) lockedOutNote() string {
	if os.Getuid() <= 0 || l.IDs.Users != nil {
		return ""
	}

	v, err := l.Store.NewestFullView()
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
	if may, err := newDriveUser(toDriveIDs(l.IDs, me), l.Roster.Role()).canAccess(v, root, acl.MayWrite); may ||
		err != nil {
		return ""
	}

	pairs := fmt.Sprintf("map-user %d=%s", me.UID, l.numberWithName(people.User, root.UID))
	if root.GID != 0 && root.GID != me.Groups[0] {
		pairs += fmt.Sprintf(" map-group %d=%s", me.Groups[0], l.numberWithName(people.Group, root.GID))
	}
	return fmt.Sprintf("%s cannot create files at the top of the drive, which belongs to user %d; if that is the same "+
		"person: dfsd config set %s", admin.UserName(int(me.UID)), root.UID, pairs)
}

// numberWithName returns a number of the drive as the right side of a pair, with its name if a peer has one.
func (l *LoginExchange) numberWithName(k people.Kind, number uint32) string {
	for _, id := range l.Roster.IDs() {
		known, _ := l.known.Load(id)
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
func (l *LoginExchange) statusNote(v cluster.View) string {
	if conflicts := l.compare(v).Conflicts; len(conflicts) > 0 && conflicts[0].Shared {
		return sharedNumberText(conflicts[0])
	}
	return ""
}
