package driveadmin

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/cluster/people"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock"
)

const (
	// acts waiting for the log of the cluster; further ones are in this daemon's log only
	auditQueueMax   = 256
	auditTimeout    = 10 * time.Second // time limit of one attempt
	auditRetryDelay = time.Second      // pause after a failed one
	auditTries      = 60
)

// AdminAuditLogger records administrative acts: at once in the daemon's log, and then in that of the cluster.
type AdminAuditLogger struct {
	log    *slog.Logger
	store  *drive.MetaStore
	roster *roster.Roster
	users  *people.Map
	queue  chan state.ClusterEventNotice
}

// NewAdminAuditLogger returns the audit logger of the peer that has this roster.
func NewAdminAuditLogger(
	store *drive.MetaStore, members *roster.Roster, users *people.Map, log *slog.Logger,
) *AdminAuditLogger {
	return &AdminAuditLogger{
		log:    log,
		store:  store,
		roster: members,
		users:  users,
		queue:  make(chan state.ClusterEventNotice, auditQueueMax),
	}
}

// Record implements admin.ManagedPeer.
func (a *AdminAuditLogger) Record(act admin.Act) {
	act.Peer = a.roster.NameOf(a.roster.Self)
	object, result := redactAct(act)
	a.log.Info("audit", "who", act.Who, "what", act.What, "on", object, "result", result)
	select {
	case a.queue <- state.ClusterEventNotice{
		Time: time.Now().UnixNano(),
		Peer: a.roster.Self,
		Kind: state.Audit,
		Text: encodeAct(act),
	}:
	default:
		a.log.Warn("too many administrative acts: the last one is in this log only")
	}
}

// redactAct returns the object and the result of an act without names of files, because the log is not encrypted.
func redactAct(act admin.Act) (object, result string) {
	if !strings.HasPrefix(act.On, "/") {
		return act.On, act.Result
	}
	if act.Result != admin.Done {
		return "a path", "refused"
	}
	return "a path", act.Result
}

// Run logs the recorded acts until ctx ends.
func (a *AdminAuditLogger) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case notice := <-a.queue:
			for try := 0; try < auditTries && !a.proposeNotice(ctx, notice) &&
				clock.Sleep(ctx, auditRetryDelay); try++ {
			}
		}
	}
}

func (a *AdminAuditLogger) proposeNotice(ctx context.Context, notice state.ClusterEventNotice) bool {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	_, err := a.store.Propose(ctx, state.AddNotice{ClusterEventNotice: notice})
	return err == nil
}

// Audit implements admin.AuditHandler.
func (a *AdminAuditLogger) Audit(context.Context) (doc admin.Audit, err error) {
	var notices []state.ClusterEventNotice
	err = a.store.ReadFacts(func(v state.View) (err error) {
		notices, err = v.Audit()
		return err
	})
	doc.Acts = []admin.Act{}
	for _, notice := range notices {
		act := decodeAct(notice.Text)
		act.Time = time.Unix(0, notice.Time).UTC()
		if _, found := a.roster.Member(notice.Peer); found || act.Peer == "" { // else it was removed
			act.Peer = a.roster.NameOf(notice.Peer)
		}
		doc.Acts = append(doc.Acts, act)
	}
	slices.SortStableFunc(doc.Acts, func(x, y admin.Act) int { return x.Time.Compare(y.Time) })
	return doc, err
}

// RecordJoin records that a machine used a token, or was refused.
func (a *AdminAuditLogger) RecordJoin(from string, req identity.JoinRequest, err error) {
	a.Record(admin.Act{
		Who:    admin.Printable(req.Name + " at " + from),
		What:   "join",
		On:     req.TokenID.String(),
		Result: admin.ResultOf(err),
	})
}

// RecordLayoutSet records that root or the daemon's user set the layout of a directory by its attribute, as dfsctl does
// for them. Other users can only set that of their own directories. They must not fill the audit.
func (a *AdminAuditLogger) RecordLayoutSet(c vfs.Caller, ino meta.Ino, text string, err error) {
	caller := admin.CallerCredentials{UID: a.users.Here(c.UID)}
	if caller.IsOrdinary() {
		return
	}
	v := a.store.FullView(0)
	defer v.Close()
	a.Record(admin.Act{
		Who:    admin.UserName(int(caller.UID)),
		What:   admin.Printable("layout set " + text),
		On:     admin.Printable(dirPath(v, ino)),
		Result: admin.ResultOf(err),
	})
}

// dirPath returns the path of a directory, or its inode number if it cannot be found.
func dirPath(v *meta.StateView, ino meta.Ino) string {
	if paths, err := v.Paths(ino); err == nil && paths[0] != "" {
		return paths[0]
	}
	return fmt.Sprintf("/inode %d", ino)
}

// Bytes of the fields in the text of a notice, which has 256 in all. The result also gets what the others leave.
var actFieldSizes = []int{44, 72, 44, 60, 32}

const actResultIndex = 3 // index of the result

// encodeAct joins the fields with tabs, which none of them contains.
func encodeAct(a admin.Act) string {
	fields := []string{a.Who, a.What, a.On, a.Result, a.Peer}
	spare := 0
	for i, f := range fields {
		fields[i] = strings.ReplaceAll(f, "\t", " ")
		if i != actResultIndex {
			fields[i] = truncateText(fields[i], actFieldSizes[i])
			spare += actFieldSizes[i] - len(fields[i])
		}
	}
	fields[actResultIndex] = truncateText(fields[actResultIndex], actFieldSizes[actResultIndex]+spare)
	return strings.Join(fields, "\t")
}

// truncateText returns at most limit bytes of s. It cuts between two words if the last one is not very long.
func truncateText(s string, limit int) string {
	const ellipsis = "…"
	if len(s) <= limit {
		return s
	}
	cut := limit - len(ellipsis)
	for cut > 0 && !utf8.RuneStart(s[cut]) {
		cut--
	}
	if i := strings.LastIndexByte(s[:cut+1], ' '); i > cut/2 {
		cut = i
	}
	return s[:cut] + ellipsis
}

// decodeAct is the inverse of encodeAct.
func decodeAct(text string) admin.Act {
	fields := append(strings.Split(text, "\t"), "", "", "", "", "")
	return admin.Act{Who: fields[0], What: fields[1], On: fields[2], Result: fields[3], Peer: fields[4]}
}
