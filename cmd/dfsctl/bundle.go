package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// bundleCommands lists the commands whose output is in a support archive. None of them prints a secret, or names keys,
// queues or programs. withoutPaths removes the names of files.
var bundleCommands = [][]string{
	{"status"}, {"peer", "list"}, {"repair", "status"}, {"scrub", "status"}, {"events"}, {"session", "list"},
	{"task", "stats"}, {"sched", "queue"}, {"sched", "discipline", "get"}, {"sched", "cache", "get"},
}

func (x *app) bundleCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "bundle [FILE]",
		Short: "write a diagnostic archive for support",
		Long: `Write a .tar.gz with the status, events, repairs, metrics, the output of "dfsd doctor", and a list
of what the daemon is doing.

Review the archive before you send it. It contains machine names, addresses and the data directory's path, but no
secrets, file contents, or names of files, keys, queues or programs. If the daemon does not answer, it holds only the
versions and the output of "dfsd doctor".`,
		Args: cobra.MaximumNArgs(1),
	}

	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		ctx, cancel := context.WithTimeout(c.Context(), bundlePartTimeout)
		defer cancel()
		status, statusErr := client.Status(ctx)

		// A daemon that does not answer is a reason to make an archive, so only a missing peer or Ctrl-C ends the
		// command.
		if statusErr != nil && (peerconf.HasNoPeer(client.Data()) || c.Context().Err() != nil) {
			return locate.HintIfNotRunning(client, statusErr)
		}

		name := fmt.Sprintf("dfs-%s-%s.tar.gz", cmp.Or(status.Self.Name, "peer"), time.Now().Format("20060102-150405"))
		if len(args) == 1 {
			name = args[0]
		}
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if errors.Is(err, os.ErrExist) {
			return fault.WrapKind(cli.SubcommandPath(c), fault.Exist, err)
		} else if err != nil {
			return fault.WrapKind(cli.SubcommandPath(c), fault.Invalid, err)
		}

		parts := machineParts(client.Data())
		if statusErr == nil {
			parts = append(parts, x.daemonParts(client, status)...)
		} else {
			fmt.Fprintln(c.ErrOrStderr(), "dfsctl: the daemon does not answer; the archive describes only this machine")
			readError := func(context.Context) []byte { return appendError(nil, statusErr) }
			parts = append(parts, supportBundleFile{"status.txt", readError})
		}

		if err := errors.Join(writeBundle(c.Context(), f, parts), f.Close()); err != nil {
			_ = os.Remove(name)
			return fault.WrapKind(cli.SubcommandPath(c), fault.Other, err)
		}

		doc := struct {
			Schema int    `json:"schema"`
			File   string `json:"file"`
		}{admin.Schema, name}
		return x.printResult(c, doc, func(w io.Writer) { fmt.Fprintln(w, name) })
	})
	return c
}

// bundlePartTimeout is the time limit for each part of an archive. People make an archive when something hangs, and one
// part that hangs must not prevent the others.
const bundlePartTimeout = 15 * time.Second

// supportBundleFile is a file of the archive. If its content cannot be read, read returns the reason.
type supportBundleFile struct {
	name string
	read func(context.Context) []byte
}

// machineParts returns the parts that need no daemon.
func machineParts(dataDir string) []supportBundleFile {
	return []supportBundleFile{
		{"version.txt", func(context.Context) []byte {
			kernel, _ := os.ReadFile("/proc/version") // only Linux has it
			return fmt.Appendf(nil, "dfsctl %s, %s, %s/%s\n%s", cli.Version, runtime.Version(), runtime.GOOS,
				runtime.GOARCH, kernel)
		}},
		{"doctor.json", func(ctx context.Context) []byte { return runDoctor(ctx, dataDir) }},
	}
}

// daemonParts returns the parts that the daemon answers.
func (x *app) daemonParts(client *admin.Client, status admin.Status) []supportBundleFile {
	parts := []supportBundleFile{
		{"goroutines.txt", func(ctx context.Context) []byte { return appendError(client.Goroutines(ctx)) }},
		{"metrics.txt", func(ctx context.Context) []byte {
			return withoutQueueNames(appendError(fetchMetrics(ctx, status.Self.HTTP, client.Data())))
		}},
	}

	commands := slices.Clone(bundleCommands)
	for _, p := range status.Peers {
		commands = append(commands, []string{"peer", "info", p.ID})
	}

	run := x.commandRunner(client.Data())
	for _, args := range commands {
		parts = append(parts, supportBundleFile{strings.Join(args, "-") + ".json", func(ctx context.Context) []byte {
			var out, errs bytes.Buffer
			run(ctx, append(slices.Clone(args), "--json"), strings.NewReader(""), &out, &errs)
			return append(withoutPaths(out.Bytes()), errs.Bytes()...)
		}})
	}
	return parts
}

// writeBundle reads the parts, several at a time, and writes them as a .tar.gz.
func writeBundle(ctx context.Context, w io.Writer, parts []supportBundleFile) error {
	contents := make([][]byte, len(parts))
	var readers sync.WaitGroup
	slots := make(chan struct{}, 16)
	for i, p := range parts {
		slots <- struct{}{}
		readers.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, bundlePartTimeout)
			defer cancel()
			contents[i] = p.read(ctx)
		})
	}
	readers.Wait()
	if err := ctx.Err(); err != nil {
		return err
	}

	gzipWriter := gzip.NewWriter(w)
	archive := tar.NewWriter(gzipWriter)
	now := time.Now().Truncate(time.Second) // tar rounds, and warns of times in the future
	for i, p := range parts {
		header := &tar.Header{Name: "dfs/" + p.name, Mode: 0o600, Size: int64(len(contents[i])), ModTime: now}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(contents[i]); err != nil {
			return err
		}
	}

	return errors.Join(archive.Close(), gzipWriter.Close())
}

// appendError returns content, followed by the text of err if there is one.
func appendError(content []byte, err error) []byte {
	if err != nil {
		return fmt.Appendln(content, err)
	}
	return content
}

// runDoctor runs the dfsd that was installed with this program, or the one on the path.
func runDoctor(ctx context.Context, dataDir string) []byte {
	program := "dfsd"
	if self, err := os.Executable(); err == nil {
		if _, err := os.Stat(filepath.Join(filepath.Dir(self), program)); err == nil {
			program = filepath.Join(filepath.Dir(self), program)
		}
	}
	out, err := exec.CommandContext(ctx, program, "doctor", "--json", "--data", dataDir).CombinedOutput()
	if len(out) == 0 && err != nil { // exit code 6 means findings, which are in the output
		return []byte(err.Error())
	}
	return out
}

// fetchMetrics reads the daemon's metrics. If they are not served on loopback, the daemon asks for its password.
func fetchMetrics(ctx context.Context, address, dataDir string) ([]byte, error) {
	page := url.URL{Scheme: "http", Host: address, Path: "/metrics"}
	if key, err := os.ReadFile(filepath.Join(dataDir, "http.key")); err == nil {
		page.User = url.UserPassword("dfsctl", strings.TrimSpace(string(key)))
	}
	return admin.Fetch(ctx, page.String())
}

// withoutPaths removes the fields that name files from the JSON of a status or of events.
func withoutPaths(text []byte) []byte {
	type object = map[string]any
	var doc object
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&doc) != nil {
		return text
	}

	delete(doc, "stuck_files")
	delete(doc, "lagging_file")
	delete(doc, "hidden_files")
	delete(doc, "unfinished_restores")
	shortened, _ := doc["shortened"].(object)
	delete(shortened, "files")
	failed, _ := doc["failed_saves"].(object)
	delete(failed, "files")
	delete(failed, "folder")
	openDeleted, _ := doc["open_deleted"].(object)
	delete(openDeleted, "files")
	snapshots, _ := doc["snapshots"].(object)
	delete(snapshots, "excluded")

	delete(doc, "synced_folders_problem")
	folders, _ := doc["synced_folders"].([]any)
	keptKeys := []string{"state", "cause", "files", "done", "total", "stuck_count"}
	for _, f := range folders {
		folder, _ := f.(object)
		maps.DeleteFunc(folder, func(key string, _ any) bool { return !slices.Contains(keptKeys, key) })
	}

	events, _ := doc["events"].([]any)
	for _, e := range events {
		event, _ := e.(object)
		details, _ := event["with"].(object)
		for _, key := range []string{"file", "files", "names", "original"} {
			delete(details, key)
		}
	}

	return append(appendError(json.Marshal(doc)), '\n')
}

// withoutQueueNames leaves out the metrics that name queues.
func withoutQueueNames(metrics []byte) []byte {
	var kept []byte
	for line := range bytes.Lines(metrics) {
		if !bytes.Contains(line, []byte(`{queue="`)) {
			kept = append(kept, line...)
		}
	}
	return kept
}
