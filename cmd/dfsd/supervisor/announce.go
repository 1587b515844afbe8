package supervisor

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/clock"
	"dfs/net/cluster"
)

// announce waits until the daemon serves, and then prints the first lines.
func (s *Supervisor) announce(ctx context.Context) {
	client := admin.NewClient(s.cfg.Data)
	isMember := s.token == ""
	status, err := AwaitReady(ctx, client, s.out, func(answers bool) {
		s.daemonAnswered.Store(s.daemonAnswered.Load() || answers)
		if !isMember && peerdir.HasIdentity(s.cfg.Data) {
			isMember = true
			s.removeTokenFile()
		}
	})
	if err != nil {
		return // ctx ended
	}

	s.ready.Store(true)
	if !isMember {
		s.removeTokenFile()
	}
	if !s.reloaded {
		s.rememberStart(status)
	}
	close(s.readyCh)

	switch {
	case s.token != "":
		s.printJoined(ctx, client, status)
	case s.isNewPeer:
		s.printCreated(ctx, client, status)
	default:
		fmt.Fprintf(s.out, "started %s of cluster %s (%s)\n", status.Self.Name, status.Cluster.Name,
			cli.Count(len(status.Peers),
				"peer"))
		io.WriteString(s.out, s.mountSummary(status))
	}
}

// removeTokenFile removes the token with which a service has joined, if there is one.
func (s *Supervisor) removeTokenFile() { os.Remove(filepath.Join(s.cfg.Data, peerconf.TokenFile)) }

// rememberStart stores the flags. If the port was chosen automatically, it stores that port, because the other peers
// know this peer by it.
func (s *Supervisor) rememberStart(st admin.Status) {
	if strings.HasSuffix(s.cfg.Listen, ":0") && st.Self.Listen != "" {
		if s.pendingFlags == nil {
			s.pendingFlags, _ = peerconf.RememberedFlags(s.cfg.Data) // the next start reports an error
		}
		if s.pendingFlags != nil {
			s.pendingFlags["listen"] = st.Self.Listen
		}
		s.mu.Lock()
		s.settings.Listen = st.Self.Listen
		s.mu.Unlock()
	}
	s.storeFlags()
}

// AwaitReady polls the daemon's status until the daemon serves, and returns that status. Before each poll it calls
// beforePoll, with true if the previous poll was answered. It prints to out how far the peer has caught up, and any
// decision that the user must make first.
func AwaitReady(ctx context.Context, client *admin.Client, out io.Writer, beforePoll func(answers bool)) (admin.Status,
	error) {
	printedAdvice := ""
	daemonAnswers := false
	catchUp := catchUpPrinter{out: out}
	tick := time.NewTicker(upsocket.ReadyPollInterval)
	defer tick.Stop()

	for {
		beforePoll(daemonAnswers)
		st, err := client.Status(ctx)
		daemonAnswers = err == nil
		switch {
		case err != nil:
		case st.Self.Ready:
			return st, nil
		case st.Self.Next != "" && st.Self.Next != printedAdvice:
			printedAdvice = st.Self.Next
			fmt.Fprintf(out, "%s does not serve: %s\nnext: %s --data %s\n", st.Self.Name, st.Self.Reason, printedAdvice,
				client.Data())
		default:
			catchUp.update(st)
		}
		if !clock.Await(ctx, tick.C) {
			return admin.Status{}, ctx.Err()
		}
	}
}

func (s *Supervisor) printCreated(ctx context.Context, client *admin.Client, status admin.Status) {
	copies := "copies 1 until a second peer joins" // not from status, which may already list a second peer
	if s.cfg.NoStore {
		copies = "no space for data until a peer that stores data joins"
	} else if s.cfg.Copies == 1 {
		copies = "copies 1"
	} else if s.cfg.Copies > 1 {
		copies = fmt.Sprintf("1 of %d copies until more join", s.cfg.Copies)
	}
	// The log goes to the same terminal. One write and empty lines keep its records out of this text.
	text := fmt.Sprintf("created cluster %s (1 peer, %s)\n", status.Cluster.Name, copies) + s.mountSummary(status) +
		s.invitation(ctx, client)
	if sharesLog(s.out) {
		text = "\n" + text
	}
	io.WriteString(s.out, text)
}

// sharesLog reports whether out is the terminal, pipe or file that also gets the log.
func sharesLog(out io.Writer) bool {
	f, ok := out.(*os.File)
	if !ok {
		return false
	}
	a, aerr := f.Stat()
	b, berr := os.Stderr.Stat()
	return cli.IsTerminal(f) || (aerr == nil && berr == nil && os.SameFile(a, b))
}

// invitation tells how to join. The command has a line of its own, so that it can be copied as a whole.
func (s *Supervisor) invitation(ctx context.Context, client *admin.Client) string {
	token := "TOKEN"
	tokenNote := "a token"
	if !isJournal(s.out, os.LookupEnv) { // a token must not end up in the system's journal
		if t, err := client.CreateToken(ctx, admin.TokenAsk{Uses: 1}); err != nil {
			s.log.Warn("no token could be created", "err", err)
		} else {
			token = t.Text
			tokenNote = "works once, within 24 h; new token"
		}
	}
	return fmt.Sprintf("join from another machine (%s: dfsctl token create):\n\n    dfsd join %s --mount %s\n\n",
		tokenNote, token, peerconf.AbbreviateHome(s.suggestedMountPoint()))
}

func (s *Supervisor) suggestedMountPoint() string {
	if s.cfg.Mount == "" {
		return "~/dfs"
	}
	return s.cfg.Mount
}

func (s *Supervisor) printJoined(ctx context.Context, client *admin.Client, status admin.Status) {
	line := fmt.Sprintf("joined %s as %s", status.Cluster.Name, status.Self.Name)
	if below := status.Repair.BytesBelowTarget; below > 0 && status.Cluster.Copies > 1 && !s.cfg.NoStore &&
		s.cfg.CopyLater == 0 {
		line += fmt.Sprintf("; raising copies %d -> %d for %s", status.Cluster.Copies-1, status.Cluster.Copies,
			cluster.FormatBytes(below))
	}

	fmt.Fprintln(s.out, line)
	io.WriteString(s.out, s.mountSummary(status))
	io.WriteString(s.out, s.joinWarning(ctx, s.cfg.Data))
	if status.Cluster.VoteAdvice != "" {
		fmt.Fprintln(s.out, status.Cluster.VoteAdvice)
	}
	if s.cfg.NoStore || s.cfg.CopyLater > 0 {
		return
	}
	storingPeers := slices.DeleteFunc(status.Peers, func(p admin.PeerStatus) bool { return p.NoStore || p.Far != nil })
	if need, room := roomForCopies(status, storingPeers); need > room {
		fmt.Fprintf(s.out,
			"warning: the additional copies need up to %s, and there is space for %s. When that is used up, "+
				"writes to the drive fail.\nnext: dfsctl disk add DIR; or dfsd config set capacity SIZE, or "+
				"dfsd config set no-store true\n", cluster.FormatBytes(need), cluster.FormatBytes(room))
	}

	if below := status.Repair.BytesBelowTarget; below > 0 && cli.IsTerminal(os.Stderr) {
		showCopyProgress(ctx, os.Stderr, client, below)
	}
}

// roomForCopies estimates the bytes of the missing copies, and the room for them. The peers with the most data have the
// present copies, so the room of only the others counts.
func roomForCopies(st admin.Status, storingPeers []admin.PeerStatus) (neededBytes, freeBytes int64) {
	storingPeers = slices.DeleteFunc(slices.Clone(storingPeers), func(p admin.PeerStatus) bool {
		if p.ID == st.Self.ID {
			freeBytes = freeBytesOf(p)
		}
		return p.ID == st.Self.ID || p.State == cluster.Dead.String()
	})
	slices.SortFunc(storingPeers, func(a, b admin.PeerStatus) int { return cmp.Compare(b.StoredBytes, a.StoredBytes) })
	for i, p := range storingPeers {
		if i >= st.Cluster.Copies-1 {
			freeBytes += freeBytesOf(p)
		}
	}
	// This counts shared blocks again for each file. The peers' stored bytes are no limit for it, because gossip lags.
	return st.Repair.BytesBelowTarget - st.Repair.CrowdedBytes, freeBytes
}

// freeBytesOf returns about how many more bytes a peer takes. Its store needs a part of the capacity for itself.
func freeBytesOf(p admin.PeerStatus) int64 {
	return max(0, p.CapacityBytes-p.CapacityBytes/20-p.StoredBytes)
}

// mountSummary tells where the drive is mounted and where the status page is.
func (s *Supervisor) mountSummary(status admin.Status) (lines string) {
	var parts []string
	if status.Self.Mount != "" {
		parts = append(parts, "mounted  "+status.Self.Mount)
	}
	if status.Self.HTTP != "" {
		parts = append(parts, "status page http://"+status.Self.HTTP+"/")
	}
	if len(parts) > 0 {
		lines = strings.Join(parts, "      ") + "\n"
	}
	if s.cfg.NoStore {
		lines += "this peer stores nothing; to change that: " + s.howToSet("no-store", "false") + "\n"
	}
	if s.cfg.Vote == cluster.VoteSpare && status.Cluster.VotersTarget == 1 {
		lines += "this peer is a spare: the machine that went off last must come on first\n"
	}
	if s.cfg.CopyLater > 0 {
		lines += fmt.Sprintf("this peer is replicated to asynchronously, at %s/s; to change that: %s\n",
			cluster.FormatBytes(s.cfg.CopyLater), s.howToSet("copy-later", "0"))
	}
	return lines
}
