package driveadmin

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

const (
	KindUsers    = wire.KindAdmin + 12
	usersTimeout = 2 * time.Second
	usersMax     = 10_000 // maximum reported by one peer
)

// fileOpenersRequest asks a peer which programs of its mount have an inode open.
type fileOpenersRequest struct{ Ino meta.Ino }

// fileOpenersResponse is its answer.
type fileOpenersResponse struct{ Users []admin.User }

func (*fileOpenersRequest) Kind() wire.Kind             { return KindUsers }
func (m *fileOpenersRequest) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *fileOpenersRequest) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *fileOpenersRequest) fields(f *wire.FieldCodec) { wire.Uints(f, &m.Ino) }

func (*fileOpenersResponse) Kind() wire.Kind          { return KindUsers }
func (m *fileOpenersResponse) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *fileOpenersResponse) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *fileOpenersResponse) fields(f *wire.FieldCodec) {
	wire.List(f, &m.Users, usersMax, func(u *admin.User) {
		wire.Uint32s(f, &u.PID)
		wire.String(f, &u.Program, 64)
		wire.String(f, &u.Mode, 2)
	})
}

// ServeUsers tells another peer which programs have an inode open here.
func (svc *FileAdminService) ServeUsers(
	_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message,
	error) {
	var m fileOpenersRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	return &fileOpenersResponse{svc.localOpeners(m.Ino)}, nil
}

// localOpeners returns the programs that have an inode open in this peer's mount.
func (svc *FileAdminService) localOpeners(ino meta.Ino) (openers []admin.User) {
	if svc.FS == nil {
		return nil
	}
	for _, o := range svc.FS.Openers(ino) {
		u := admin.User{PID: o.PID, Mode: "r"}
		if o.Write {
			u.Mode = "w"
			if o.Read {
				u.Mode = "rw"
			}
		}
		if name, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(o.PID), 10) + "/comm"); err == nil {
			u.Program = strings.TrimSpace(string(name))
		}
		if len(openers) < usersMax {
			openers = append(openers, u)
		}
	}
	return openers
}

// Users implements admin.SessionHandler.
func (svc *FileAdminService) Users(ctx context.Context, path string) (doc admin.Users, err error) {
	doc = admin.Users{Path: path, Open: []admin.User{}, Silent: []string{}}
	err = svc.WithInode(ctx, path, func(_ *meta.StateView, i meta.Inode) error {
		doc.Ino = uint64(i.Ino)
		return nil
	})
	if err != nil {
		return doc, err
	}

	ctx, cancel := context.WithTimeout(ctx, usersTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, p := range svc.Roster.IDs() {
		wg.Go(func() {
			reply := fileOpenersResponse{}
			var err error
			if p == svc.ID.ID() {
				reply.Users = svc.localOpeners(meta.Ino(doc.Ino))
			} else {
				err = svc.Net.Call(ctx, p, &fileOpenersRequest{meta.Ino(doc.Ino)}, &reply)
			}

			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				doc.Silent = append(doc.Silent, p.String())
			}
			for _, u := range reply.Users {
				u.Peer = p.String()
				doc.Open = append(doc.Open, u)
			}
		})
	}
	wg.Wait()

	slices.Sort(doc.Silent)
	slices.SortFunc(doc.Open, func(a,
		b admin.User) int {
		return cmp.Or(cmp.Compare(a.Peer, b.Peer), cmp.Compare(a.PID, b.PID))
	})
	return doc, nil
}

// EvictSession implements admin.SessionHandler.
func (svc *FileAdminService) EvictSession(ctx context.Context, id string, yes bool) (s admin.Session, err error) {
	const op = "session evict"
	matches, err := svc.Sessions(ctx)
	if err != nil {
		return s, err
	}
	matches.Sessions = slices.DeleteFunc(matches.Sessions, func(s admin.Session) bool {
		return !strings.HasPrefix(s.ID, id)
	})
	switch {
	case len(matches.Sessions) == 0 || id == "":
		return s, fault.Advise(fault.New(op, fault.NotExist, "no session %q", id), "dfsctl session list")
	case len(matches.Sessions) > 1:
		return s, fault.New(op, fault.Invalid, "%q begins several ids; say more of it", id)
	}

	s = matches.Sessions[0]
	if s.State == cluster.Alive.String() && !yes {
		err := fault.New(op, fault.Refused,
			"its peer is alive: programs there would lose %d locks, and what they wrote under them and have not "+
				"flushed", s.Locks)
		return s, fault.Advise(err, "dfsctl session evict %s --yes", id)
	}

	number, err := strconv.ParseUint(s.ID, 16, 64)
	if err == nil {
		_, err = svc.Store.Propose(ctx, state.EndSession{Session: number})
	}
	return s, err
}

// Sessions implements admin.SessionHandler.
func (svc *FileAdminService) Sessions(context.Context) (doc admin.Sessions, err error) {
	doc.Sessions = []admin.Session{}
	r, index := svc.Machine.At(0) // all from one state
	v := meta.NewView(r, index)
	defer v.Close()
	if index == 0 {
		return doc, statelog.ErrFetching
	}

	sessions, err := state.NewView(r).Sessions()
	if err != nil {
		return doc, err
	}

	view := svc.Roster.View()
	for _, s := range sessions {
		described := admin.Session{ID: SessionText(s.ID), Peer: s.Peer.String(), Since: time.Unix(0, s.Since).UTC()}
		for _, p := range view.Peers {
			if p.ID == s.Peer {
				described.State = p.Seen.String()
			}
		}

		delegated, delegatedErr := v.DelegatedTo(s.ID, 0, math.MaxInt)
		locks, locksErr := v.LocksOf(s.ID)
		if err := errors.Join(delegatedErr, locksErr); err != nil {
			return doc, fault.Wrap("sessions", err)
		}
		described.Alone = len(delegated)
		described.Locks = locks
		doc.Sessions = append(doc.Sessions, described)
	}
	slices.SortFunc(doc.Sessions,
		func(a, b admin.Session) int { return cmp.Or(cmp.Compare(a.Peer, b.Peer), a.Since.Compare(b.Since)) })
	return doc, nil
}
