package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"

	"golang.org/x/term"

	"dfs/cmd/internal/host/child"
)

// announceDashboard prints a link to the dashboard of peer i, or else the command that gives one.
func (d *devCluster) announceDashboard(ctx context.Context, i int) {
	command := fmt.Sprintf("%s dashboard --data %s", d.commandName("dfsctl"), d.displayDataDir(i))
	atTerminal := term.IsTerminal(int(os.Stdin.Fd()))
	switch {
	case !d.serveDashboard(ctx, i, atTerminal):
		fmt.Fprintf(d.out, "See it in a browser: %s\n", command)
	case atTerminal:
		fmt.Fprintln(d.out, "  The link opens once, within ten minutes. Enter prints another.")
	default:
		fmt.Fprintf(d.out, "  The link opens once, within ten minutes. For another: %s\n", command)
	}
}

// serveDashboard runs `dfsctl dashboard` until ctx ends, and prints its links. It returns after the first link, or
// false if there is none.
func (d *devCluster) serveDashboard(ctx context.Context, i int, atTerminal bool) bool {
	output, w, err := os.Pipe()
	if err != nil {
		return false
	}

	cmd := exec.CommandContext(ctx, d.siblingProgram("dfsctl"), "dashboard", "--data", d.dataDir(i), "--listen",
		"127.0.0.1:0")
	cmd.Stdout = w
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = child.AtTerminal()
	if atTerminal {
		cmd.Stdin = os.Stdin
	}
	exited, _ := startChild(cmd) // after a failure, the output is empty
	w.Close()

	links := bufio.NewScanner(output)
	printLink := func() bool {
		if !links.Scan() {
			return false
		}
		fmt.Fprintf(d.out, "See the dashboard: %s\n", links.Text())
		return true
	}
	// Closing the pipe ends the wait for a first link that does not come.
	timeout := time.AfterFunc(devDashboardTimeout, func() { output.Close() })
	defer timeout.Stop()
	gotLink := printLink()
	d.dashboardWG.Go(func() {
		defer output.Close()
		for printLink() {
		}
		<-exited
	})
	return gotLink
}
