package supervisor

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/backup"
	"dfs/cmd/internal/host/child"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	backupCommandName  = "scheduled-backup"
	backupPollInterval = 2 * time.Second // time between two checks of the schedules
	backupsParallelMax = 4
	// between two starts of one backup, in case a run cannot even record its failure
	backupPauseMax         = time.Minute
	backupQueryTimeout     = 10 * time.Second
	unhideVersionsInterval = 10 * time.Second
)

// BackupCommand makes one run of a schedule. It is a process of its own, because the supervisor must never wait for
// the mount.
func BackupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:    backupCommandName + " DATA ID",
		Short:  "one run of a scheduled backup; dfsd up starts it",
		Hidden: true,
		Args:   cobra.ExactArgs(2),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, stop := context.WithCancel(c.Context())
		defer stop()
		go func() { // ends with the process; the supervisor closes standard input to stop the run
			c.InOrStdin().Read(make([]byte, 1))
			stop()
		}()

		client := admin.NewClient(args[0])
		all, err := client.Backups(ctx)
		if b, known := backup.Find(all, args[1]); known {
			_, err = backup.Run(ctx, backup.Job{
				Client:     client,
				Dir:        string(b.Path),
				IfDue:      true,
				Repository: backup.Repository(b.Repository),
				Access: func(_ context.Context, stored *admin.BackupAccess, _ bool) (admin.BackupAccess, error) {
					return *stored, nil
				},
			})
		}

		if err == nil || errors.Is(err, fault.Canceled) || errors.Is(err, backup.ErrRunning) {
			return nil
		}
		return cli.SilentExitCode(cli.ExitCode(err)) // the message may name files, and the log names none
	}
	return c
}

// backupStarter starts the backups of this peer when their schedules want it.
type backupStarter struct {
	executable string // this program
	client     *admin.Client
	log        *slog.Logger

	activeBackups sync.Map // ids of the backups that run, or pause after a run
	runs          sync.WaitGroup
}

// run returns when ctx and all runs have ended.
func (s *backupStarter) run(ctx context.Context) {
	defer s.runs.Wait()
	s.runs.Go(func() { s.unhideVersionsLoop(ctx) })

	slots := make(chan struct{}, backupsParallelMax)
	repoLocks := map[admin.Path]*sync.Mutex{} // a run that removes old ones would fail the others
	for clock.Sleep(ctx, backupPollInterval) {
		s.reportUnfinished(ctx)
		for _, b := range s.dueBackups(ctx) {
			if _, busy := s.activeBackups.LoadOrStore(b.ID, true); busy {
				continue
			}

			repoLock := cmp.Or(repoLocks[b.Repository], new(sync.Mutex))
			repoLocks[b.Repository] = repoLock
			s.runs.Go(func() {
				defer s.activeBackups.Delete(b.ID)

				// The repository is locked before a slot is taken, so that a waiting run holds no slot.
				repoLock.Lock()
				slots <- struct{}{} // the other runs end with ctx
				pause := min(backupPauseMax, time.Duration(b.EverySeconds*float64(time.Second)))
				next := time.Now().Add(pause)
				s.runBackup(ctx, b.ID)
				<-slots
				repoLock.Unlock()
				clock.Sleep(ctx, time.Until(next))
			})
		}
	}
}

func (s *backupStarter) reportUnfinished(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, backupQueryTimeout)
	defer cancel()
	backup.ReportUnfinished(ctx, s.client)
}

func (s *backupStarter) unhideVersionsLoop(ctx context.Context) {
	for done := 0; clock.Sleep(ctx, unhideVersionsInterval); {
		ctx, cancel := context.WithTimeout(ctx, backupQueryTimeout)
		done = backup.UnhideVersions(ctx, s.client, done)
		cancel()
	}
}

// dueBackups returns the backups that should begin now. Without a schedule it does not disturb the daemon.
func (s *backupStarter) dueBackups(ctx context.Context) (due []admin.Backup) {
	if len(backups.ScheduledIDs(s.client.Data())) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, backupQueryTimeout)
	defer cancel()
	all, _ := s.client.Backups(ctx) // the daemon may be starting
	for _, b := range all.Backups {
		if backup.IsDue(b) && b.Running == nil {
			due = append(due, b)
		}
	}
	if len(due) == 0 {
		return nil
	}
	// A peer that starts or is cut off waits. If somebody has unmounted the drive, the run fails and says so.
	if st, err := s.client.Status(ctx); err != nil || (!st.Self.Ready && !st.Self.Unmounted) {
		return nil
	}
	return due
}

func (s *backupStarter) runBackup(ctx context.Context, id string) {
	p := child.Process{
		Name: "backup",
		Path: s.executable,
		Args: []string{backupCommandName, s.client.Data(), id},
		Out:  os.Stderr,
	}
	if code, err := p.RunOnce(ctx); ctx.Err() == nil && (code != 0 || err != nil) {
		s.log.Warn("a scheduled backup has failed", "backup", id, "code", code, "err", err,
			"next", "dfsctl backup list")
	}
}
