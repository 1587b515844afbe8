package setup

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// suspectAfter is how long setup waits for the drive before it looks for missing voters.
const suspectAfter = 10 * time.Second

// askLost has no flag: only a person can tell a dead machine from an unplugged one.
var askLost = &question{parse: func(text string) (string, error) { return text, nil }}

// awaitDrive reads the status once the drive works. If only missing voters prevent that, it also sets s.recovery.
func (s *state) awaitDrive(ctx context.Context, client *admin.Client) (err error) {
	for end := time.Now().Add(readyWithin); ; {
		unready := client.Wait(ctx, "ready", "", suspectAfter)
		if s.status, err = client.Status(ctx); unready == nil {
			return err
		}
		next := s.status.Self.Next
		if r, err := client.Recover(ctx, false); err == nil && r.Rival == "" && len(r.Different) == 0 {
			if next = r.Next; r.Refused == "" && !r.Unread && len(s.missingVoters(r)) > 0 {
				s.recovery = &r
				return nil
			}
		} else if err == nil {
			return cli.Hint(unready, "%s", cmp.Or(next, "dfsctl status"))
		}
		if fault.KindOf(unready) != fault.Timeout || ctx.Err() != nil || time.Now().After(end) {
			return cli.Hint(unready, "%s; run setup again when the drive works", cmp.Or(next, "dfsctl status"))
		}
	}
}

func (s state) missingVoters(r admin.Recovery) (names []string) {
	for _, x := range s.status.Peers {
		if x.Voter && slices.Contains(r.Unreachable, x.Name) {
			names = append(names, x.Name)
		}
	}
	return names
}

// mayBeLost reports whether a machine is away that keeps the drive going. Without a server, the spares do that.
func mayBeLost(x admin.PeerStatus) bool {
	return x.State == cluster.Dead.String() && (countsAsVoter(x) || x.Vote == "spare")
}

// readAbsent previews the removal of each machine that may be lost.
func (s *state) readAbsent(ctx context.Context, client *admin.Client) error {
	for _, x := range s.status.Peers {
		if x.ID != s.status.Self.ID && mayBeLost(x) {
			r, err := client.RemovePeer(ctx, admin.RemoveAsk{Peer: x.ID, DryRun: true})
			if err != nil {
				return err
			}
			s.absent = append(s.absent, r)
		}
	}
	return nil
}

// planRecovery precedes all topics while the drive lacks its voters.
func (p *planner) planRecovery() {
	r, missing := p.recovery, p.missingVoters(*p.recovery)
	names := strings.Join(missing, " and ")
	refuse := func(next string) {
		p.err = cmp.Or(p.err, cli.Hint(fault.New("setup", fault.Refused, "the drive waits for %s", names),
			"start %s; if that is impossible, %s", names, next))
	}
	p.say("\nThe drive has stopped. First try to start %s, and check the network: then nothing is lost.", names)
	if p.self().Role != "admin" || !slices.ContainsFunc(p.status.Peers, func(x admin.PeerStatus) bool {
		return !x.NoStore && !slices.Contains(r.Unreachable, x.Name)
	}) {
		refuse("run dfsd setup on an admin's machine that stores copies, or restore the backup")
		return
	}
	since := "this machine last heard of them"
	if r.Written != nil {
		since = r.Written.Local().Format(time.DateTime)
	}
	p.say("This machine can go on alone. All changes that others have made since %s would be lost.", since)
	p.sayLoss(r.LostBytes, r.Files)
	p.sayBackupSurvives()
	for _, x := range p.others(func(x admin.PeerStatus) bool { return !slices.Contains(missing, x.Name) }) {
		if slices.Contains(r.Unreachable, x.Name) {
			p.say("%s does not answer either. Start it first, because it may have newer changes.", x.Name)
		}
		p.rejoining = append(p.rejoining, x.Name)
	}
	p.say("If %s still runs somewhere, there will be two drives, and they can never be merged.", names)
	for _, name := range missing {
		if !p.givesUp(name) {
			refuse("run dfsd setup in a terminal, without --yes, and type the name")
			return
		}
	}
	p.add("restart the drive from this machine", "dfsctl", "cluster", "recover", "--yes")
	p.lookAgain = true
}

// planAbsent finds a lost machine beside a drive that works, as with three voters or after an interrupted recovery.
func (p *planner) planAbsent() {
	for _, r := range p.absent {
		if p.present() && !p.joins && !slices.Contains(p.lost, r.Name) {
			p.say("\n%s is away. First try to start it, and check the network.", r.Name)
			p.sayLoss(r.LostBytes, r.Files)
			p.givesUp(r.Name)
		}
	}
}

func (p *planner) sayLoss(bytes int64, files []string) {
	if bytes == 0 {
		p.say("The machines that answer have all data of the files that they know.")
		return
	}
	p.say("%s exist only on machines that do not answer, as in:", cluster.Bytes(bytes))
	for _, name := range files {
		p.say("  %s", cli.Printable(name))
	}
}

// givesUp reports whether a person has typed the name of a machine, and then notes it as lost.
func (p *planner) givesUp(name string) bool {
	if !p.present() {
		return false
	}
	text, typed := p.ask(prompt{askLost, "To give up " + name + ", type its name.\nWhich machine is lost for good?",
		none, func(text string) error {
			if text != name && !means(text, no) {
				return invalid("write %s, or none", name)
			}
			return nil
		}})
	if !typed || text != name {
		return false
	}
	p.lost = append(p.lost, name)
	return true
}

// isOrphan reports whether the machine that made a backup is removed, or about to be.
func (p *planner) isOrphan(b admin.Backup) bool {
	return !b.Here && len(p.others(func(x admin.PeerStatus) bool { return x.Name == b.Peer })) == 0
}

// planRemoval is the last topic, because a member can still rejoin. The command refuses if data would be lost.
func (p *planner) planRemoval() {
	for _, name := range p.lost {
		p.say("\nOnly %s had its phone logins and links, its Samba shares, its synced folders' settings, its alert,\n"+
			"and its backups' passwords and rules. They cannot return: set them up again on the new machine.", name)
		p.say("If it works again after all, \"dfsd salvage\" there copies its newer files out.")
		p.add("remove the lost machine, unless only it has some data", "dfsctl", "peer", "remove", name)
	}
	for _, name := range p.rejoining {
		p.say("%s can use the drive again after \"dfsctl cluster rejoin --yes\" there.", name)
	}
}
