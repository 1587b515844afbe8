package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) clusterEncryptCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "encrypt",
		Short: "encrypt the peers' data, including existing files",
		Long: `Turn on encryption in a cluster that was created without it. The peers encrypt new data at once, and
rewrite existing files in the background.

The drive stays usable, and the work resumes after restarts. "dfsctl status" shows the progress, and dfsd's
--repair-rate limits the speed.

--rotate adds a new key for all future writes. It rewrites no files, but rewraps the keys of older data under a key
that only current members receive.`,
		Args: cobra.NoArgs,
	}

	rotate := c.Flags().Bool("rotate", false, "add a new key, and rewrap the older ones")
	wait := c.Flags().Bool("wait", false, "show progress until no unencrypted data is left on any disk")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0", "time limit for --wait (default, or 0: none)")

	c.RunE = func(c *cobra.Command, _ []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		client, err := x.Client(c)
		if err != nil {
			return err
		}

		before, err := client.Status(c.Context())
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		progress, err := client.Encrypt(c.Context(), *rotate)
		if err == nil && *wait {
			progress, err = awaitEncryption(c.Context(), client, waitLimit, c.ErrOrStderr())
			err = explainInterruptedWait(c.Context(), err, "dfsctl status")
		} else if err == nil && !*rotate {
			progress = awaitPlainCount(c.Context(), client, progress)
		}
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		return x.printResult(c, progress, func(w io.Writer) { printEncryption(w, before.Encryption, progress) })
	}
	return c
}

// plainCountTimeout is how long "cluster encrypt" waits until the leader knows how much is plain. It usually takes a
// second.
const plainCountTimeout = 5 * time.Second

// awaitPlainCount returns the progress once the leader has looked for plain files, or e if that takes long.
func awaitPlainCount(ctx context.Context, client *admin.Client, e admin.Encryption) admin.Encryption {
	ctx, cancel := context.WithTimeout(ctx, plainCountTimeout)
	defer cancel()
	for isSearchingPlain(e) && clock.Sleep(ctx, convertPollInterval) {
		if st, err := client.Status(ctx); err == nil {
			e = st.Encryption
			e.Schema = admin.Schema
		}
	}
	return e
}

// mayHavePlainData reports whether any disk may still have plain data.
func mayHavePlainData(e admin.Encryption) bool { return e.Running || len(e.Remains) > 0 }

// isSearchingPlain reports whether the leader is looking for plain files and has found none so far.
func isSearchingPlain(e admin.Encryption) bool { return e.Running && e.DoneBytes+e.LeftBytes == 0 }

// awaitEncryption returns when no peer has plain data any more. It prints the progress every few seconds.
func awaitEncryption(ctx context.Context, client *admin.Client, timeout time.Duration, w io.Writer) (
	progress admin.Encryption, err error,
) {
	for p := range polls(ctx, convertPollInterval, timeout) {
		st, err := client.Status(p.ctx)
		if err != nil && p.ctx.Err() == nil {
			return progress, err
		}
		if err == nil {
			progress = st.Encryption
			progress.Schema = admin.Schema
			if !mayHavePlainData(progress) {
				return progress, nil
			}
		}
		p.report(w, formatEncryption(progress))
	}
	return progress, cli.Hint(fault.New("cluster encrypt", fault.Timeout, "%s", formatEncryption(progress)),
		"dfsctl status; the encryption continues")
}

// printEncryption tells what the command has done. The parameter "before" is the progress before the command.
func printEncryption(w io.Writer, before, e admin.Encryption) {
	busy := mayHavePlainData(e)
	switch {
	case before.DataKey > 0 && e.DataKey > before.DataKey:
		fmt.Fprintf(w, "new data gets another key from now on (key %d); older data keeps its key\n", e.DataKey)
	case busy:
	case before.DataKey > 0 && !mayHavePlainData(before) && e.DoneBytes == 0:
		fmt.Fprintf(w, "already encrypted, nothing to do (key %d)\n", e.DataKey)
	default:
		fmt.Fprintf(w, "the contents of all files are encrypted (key %d)\n", e.DataKey)
	}
	if busy {
		fmt.Fprintln(w, formatEncryption(e))
	}
}

// formatEncryption tells how far the encryption of older data is.
func formatEncryption(e admin.Encryption) string {
	if !e.Running {
		text := "all files are encrypted; plain data may still be on the disk of " + strings.Join(e.Remains, ", ")
		if len(e.Away) > 0 {
			text += "; start dfsd on " + strings.Join(e.Away, ", ")
		}
		if len(e.Restart) > 0 {
			text += "; run dfsd reload on " + strings.Join(e.Restart, ", ")
		}
		return text
	}

	if isSearchingPlain(e) {
		return "encrypting older files: looking for them"
	}
	text := fmt.Sprintf("encrypting older files: %s done, %s left", cluster.FormatBytes(e.DoneBytes),
		cluster.FormatBytes(e.LeftBytes))
	text += formatTimeLeft(e.SecondsLeft)
	if e.Note != "" {
		text += "; " + e.Note
	}
	return text
}
