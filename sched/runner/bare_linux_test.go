package runner

import (
	"bufio"
	"io"
	"os"
	"strings"
	"testing"
	"time"
)

// Without namespaces the kernel ends no process for us, not even a daemon in a session of its own.
func TestNoProcessOrFileRemainsWithoutNamespaces(t *testing.T) {
	r, err := New(Options{Warm: -1})
	if err != nil {
		t.Fatal(err)
	}
	r.noNamespaces = true

	const program = `#!/bin/sh
		test "$(stat -c %a . .. ~ "$TMPDIR"|xargs)" = "700 700 700 700" || echo shared
		mkdir -p a/b; chmod 0 a
		daemon=$(setsid sh -c 'trap "" TERM; sleep 600 >&2 & echo $!')
		echo /proc/$$ /proc/$daemon $HOME $0
		read line`
	for name, endProcess := range map[string]func(*Process, io.Closer){
		"exit": func(_ *Process, input io.Closer) { input.Close() },
		"stop": func(p *Process, _ io.Closer) { p.Stop(100 * time.Millisecond) },
		"kill": func(p *Process, _ io.Closer) { p.Kill() },
		"frozen": func(p *Process, _ io.Closer) {
			p.Freeze()
			p.Kill()
		},
	} {
		stdin, input := io.Pipe()
		output, stdout := io.Pipe()
		p, err := r.Start(t.Context(), Job{
			ID:      name,
			Trusted: true,
			Code:    Code{Program: []byte(program)},
			Stdin:   stdin,
			Stdout:  stdout,
		})
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			p.Wait()
			stdout.Close()
			input.Close()
		}()

		line, _ := bufio.NewReader(output).ReadString('\n')
		output.Close()
		countExisting := func() (n int) {
			for path := range strings.FieldsSeq(line) {
				if _, err := os.Stat(path); err == nil {
					n++
				}
			}
			return n
		}

		before := countExisting()
		endProcess(p, input)
		if outcome := p.Wait(); before != 4 || countExisting() != 0 {
			t.Errorf("%s: of %q there were %d, and are %d: %+v", name, line, before, countExisting(), outcome)
		}
	}
}
